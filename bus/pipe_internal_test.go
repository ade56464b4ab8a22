package bus

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPipeReadsTheServersWordsHoweverTheyAreCut(t *testing.T) {
	t.Parallel()
	const said = "PONG\r\nMSG all 0 3\r\none\r\nMSG pulse 2 0\r\n\r\nPING\r\nINFO {}\r\n" +
		"MSG all 0 reply 3\r\ntwo\r\n-ERR 'Slow Consumer'\r\n"
	for cut := range len(said) {
		p := &pipe{lane: newLane(newPort(""), LaneControl, Config{}), due: make(chan struct{}, 1)}
		ours, theirs := net.Pipe()
		go func() {
			_, _ = io.WriteString(theirs, said[:cut])
			_, _ = io.WriteString(theirs, said[cut:])
			_ = theirs.Close()
		}()
		require.ErrorContains(t, p.read(ours), "Slow Consumer")
		require.Equal(t, [][]byte{[]byte("one"), []byte("two")}, p.lane.inbox.takeAll(nil))
		require.Equal(t, "PONG\r\n", string(p.queued))
		require.Len(t, p.due, 1)
	}
}
