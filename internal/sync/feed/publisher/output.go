package publisher

import (
	"bufio"
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// output gathers a connection's frames into few writes. It holds a buffer only between a write and
// the next flush.
type output struct {
	publisher *Publisher
	sink      Sink
	buffer    *bufio.Writer
	// sendsAncestors is set for a device. Other replicas do not decode them.
	sendsAncestors bool
	// compresses is set for a device. hasChanges says that it has got live changes since the last flush.
	compresses, hasChanges bool
	// window is nil unless a device reads blocks of differences.
	window *feed.Window
	// edited is the key of the edits that such a device has got since the last flush, if any. hasOthers says that it has also
	// got something else, which must not enter the window.
	edited    feed.Subject
	hasOthers bool
	// confirmed is the key of the confirmations that it has got since then, if any.
	confirmed feed.Subject
	// hidesAddresses is that of the Client.
	hidesAddresses bool
	// err is the sink's first error. Nothing is written after it.
	err error
}

// write writes a frame that ends with sections which are encoded already.
func (o *output) write(f *feed.Frame, sections ...[]byte) {
	bytes := 0
	for _, s := range sections {
		bytes += len(s)
	}
	o.hasOthers = o.hasOthers || bytes > 0
	o.writeStart(f, bytes)
	for i := 0; i < len(sections) && o.err == nil; i++ {
		_, o.err = o.buffer.Write(sections[i])
	}
}

// writeStart writes a frame that continues with the given number of bytes.
func (o *output) writeStart(f *feed.Frame, bytes int) {
	if o.err != nil {
		return
	}
	o.hasOthers = o.hasOthers || len(f.Sections) > 0
	if o.buffer == nil {
		o.buffer, _ = o.publisher.buffers.Get().(*bufio.Writer) // the pool has no other type
		if o.buffer.Reset(o.sink); o.compresses {
			o.buffer.Reset(compressingWriter{o})
		}
	}
	if f.Cluster != nil && !o.sendsAncestors {
		f = new(*f)
		f.Cluster = new(*f.Cluster) // other connections share it
		f.Cluster.Lineage.Ancestors, f.Cluster.Lineage.AcceptedAt = nil, 0
	}
	if f.Cluster != nil && o.hidesAddresses {
		f = new(*f)
		f.Cluster = withoutAddresses(*f.Cluster)
	}
	start := f.AppendStart(o.buffer.AvailableBuffer(), bytes)
	if _, o.err = o.buffer.Write(start); !o.compresses {
		o.publisher.cfg.Metrics.SentBytes.Add(uint64(len(start) + bytes))
	}
}

func withoutAddresses(c feed.Cluster) *feed.Cluster {
	c.Cores = slices.Clone(c.Cores)
	for i := range c.Cores {
		c.Cores[i].HTTP = ""
	}
	return &c
}

// flush sends what has been written, and returns the sink's first error.
func (o *output) flush() error {
	if o.buffer == nil {
		return o.err
	}
	if o.err = cmp.Or(o.err, o.buffer.Flush()); o.err == nil {
		o.err = o.sink.Flush()
	}
	o.buffer.Reset(nil)
	o.publisher.buffers.Put(o.buffer)
	o.buffer = nil
	o.hasChanges = false
	o.edited, o.confirmed, o.hasOthers = feed.Subject{}, feed.Subject{}, false
	return o.err
}
