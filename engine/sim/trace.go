package sim

import (
	"encoding/binary"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
)

// trace hashes everything that happens, and optionally prints the readable part.
type trace struct {
	hash *xxh3.Hasher
	out  io.Writer // nil if nothing is printed
	text []byte    // buffer for the last line
}

func newTrace(out io.Writer) *trace { return &trace{hash: xxh3.New(), out: out} }

// line hashes and prints a line.
func (t *trace) line(at time.Duration, format string, args ...any) {
	t.text = fmt.Appendf(t.text[:0], format, args...)
	t.add(binary.BigEndian.AppendUint64(t.text, uint64(at)))
	if t.out != nil {
		_, _ = fmt.Fprintf(t.out, "%9.3fs  %s\n", at.Seconds(), t.text) // a truncated trace is not a failure
	}
}

// words hashes text without printing it.
func (t *trace) words(words ...string) {
	t.text = t.text[:0]
	for _, w := range words {
		t.text = append(t.text, w...)
	}
	t.add(t.text)
}

// add hashes bytes without printing them.
func (t *trace) add(b []byte) {
	var size [8]byte
	binary.BigEndian.PutUint64(size[:], uint64(len(b)))
	_, _ = t.hash.Write(size[:]) // never fails
	_, _ = t.hash.Write(b)
}

// sum identifies the history.
func (t *trace) sum() uint64 { return t.hash.Sum64() }

// input hashes an input of a node.
func (t *trace) input(n *node, in engine.Input) {
	switch e := in.(type) {
	case engine.Arrived:
		t.words(n.name, " from ", e.From)
		t.add(e.Payload)
	default:
		t.words(n.name, " ", reflect.TypeOf(in).String())
	}
}

// effect hashes an effect of a node.
func (t *trace) effect(n *node, out engine.Effect) {
	switch e := out.(type) {
	case engine.Transmit:
		t.words(n.name, " lane ", strconv.Itoa(e.Lane), " to ", e.To)
		t.add(e.Payload)
	case engine.Save:
		t.words(n.name, " writes")
		for _, c := range e.Changes {
			t.add(c.Key)
			t.add(c.Until)
			t.add(c.Value)
		}
	case engine.RunHandler:
		t.words(n.name, " resolves ", e.Job.Table(), "/", e.Job.Key())
	case engine.ShadowConflict:
		t.words(n.name, " runs the shadow on ", e.Job.Table(), "/", e.Job.Key())
	default:
		t.add(fmt.Appendf(nil, "%s %T%+v", n.name, out, out))
	}
}
