package disk

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

type closeNotifier struct {
	vfs.File

	closed chan struct{}
}

func (f closeNotifier) Close() error {
	defer close(f.closed)
	return f.File.Close()
}

// Pebble reads the statistics of its tables in the background, even while its store is abandoned.
func TestAbandonedFileIsClosedOnlyAfterTheReadInProgress(t *testing.T) {
	began, proceed, closed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	slow := errorfs.WrapFile(vfs.NewMemFile([]byte("table")), errorfs.InjectorFunc(func(errorfs.Op) error {
		close(began)
		<-proceed
		return nil
	}))
	files := newFailStopFS(vfs.NewMem())
	file := readOnlyFile{files.track(closeNotifier{slow, closed})}
	go func() { _, _ = file.ReadAt(make([]byte, 1), 0) }() // it never returns

	<-began
	files.stop(errors.New("disk full"))
	files.abandon()
	select {
	case <-closed:
		require.Fail(t, "the file was closed during the read")
	default:
	}
	close(proceed)
	<-closed
}
