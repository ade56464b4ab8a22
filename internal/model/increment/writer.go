package increment

import (
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/model/archive"
)

// Writer writes the answer to a request. The parts of a node add their records and their share of the Summary in turn.
type Writer struct {
	Request Request
	Summary Summary

	to         io.Writer
	compressor *zstd.Encoder
	encoder    *cbor.Encoder
	// table is the last one that has begun. isTableOmitted is set while the increment has nothing of it.
	table          Table
	isTableOmitted bool
}

// NewWriter returns a writer that writes nothing until Begin, so that the node can still refuse the request.
func NewWriter(to io.Writer, r Request) *Writer {
	return &Writer{Request: r, to: to, Summary: Summary{Position: Position{Tables: map[string]TablePosition{}}}}
}

// Begin writes the head, which must have a lineage.
func (w *Writer) Begin(head archive.Head) (err error) {
	if _, err := w.to.Write([]byte{formatVersion}); err != nil {
		return err
	}
	w.compressor, err = zstd.NewWriter(w.to, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithWindowSize(windowBytes), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return fmt.Errorf("zstd: %w", err)
	}
	w.encoder = cbor.NewEncoder(w.compressor)
	w.Summary.Position.Origins = head.Lineage.Origins
	return w.Write(Record{Head: &head})
}

// IsForOtherCluster reports, after Begin, whether the request's position is of another cluster.
func (w *Writer) IsForOtherCluster() bool {
	since := w.Request.Since
	return len(since.Origins) > 0 && !since.IsOf(w.Summary.Position.Origins)
}

// Since returns what the follower has of a table, and false if it has never seen one with that ID.
func (w *Writer) Since(name, id string) (_ TablePosition, isKnown bool) {
	if p := w.Request.Since.Tables[name]; p.ID == id {
		return p, true
	}
	return TablePosition{}, false
}

// BeginTable starts a table. next is its position after this increment, without the IDs.
func (w *Writer) BeginTable(t Table, next TablePosition) error {
	next.ID, next.HistoryID = t.ID, t.HistoryID
	next.Definition = t.DefinitionHash()
	since, _ := w.Since(t.Definition.Name, t.ID)
	next.IsDefinitionNew = since.Definition != next.Definition
	w.Summary.Position.Tables[t.Definition.Name] = next
	w.Summary.Position.Definitions += next.Definition
	w.Summary.HasChanges = w.Summary.HasChanges || t.IsWhole
	w.table, w.isTableOmitted = t, true
	if mayBeIdle := !t.IsWhole && !next.IsDefinitionNew && !since.IsDefinitionNew; mayBeIdle && w.Request.OmitsIdle {
		return nil
	}
	return w.includeTable()
}

// includeTable writes the record that starts the current table, unless the increment has it already.
func (w *Writer) includeTable() error {
	if !w.isTableOmitted {
		return nil
	}
	w.isTableOmitted = false
	return w.encode(Record{Table: &w.table})
}

// WriteHorizon writes the horizon of the current table's receipts.
func (w *Writer) WriteHorizon(horizon int64) error {
	name := w.table.Definition.Name
	next := w.Summary.Position.Tables[name]
	next.Horizon = horizon
	w.Summary.Position.Tables[name] = next
	since, _ := w.Since(name, w.table.ID)
	isNew := horizon != since.Horizon
	if horizon == 0 || w.isTableOmitted && !isNew {
		return nil
	}
	// The next increment will not repeat it, so the follower must store this one.
	w.Summary.HasChanges = w.Summary.HasChanges || isNew
	return w.Write(Record{Horizon: horizon})
}

// WriteEntry writes the state of a key. A nil entry means that it is absent.
func (w *Writer) WriteEntry(key string, e *archive.Entry) error {
	if e == nil {
		e = &archive.Entry{Key: []byte(key)}
	}
	return w.Write(Record{Entry: e, Notes: *e.Notes()})
}

// WriteHistory writes a part of a key's history.
func (w *Writer) WriteHistory(h *archived.History) error { return w.Write(Record{History: h}) }

// Write writes a record.
func (w *Writer) Write(r Record) error {
	isChange := r.Entry != nil || r.History != nil || r.Erasures != nil
	w.Summary.HasChanges = w.Summary.HasChanges || isChange
	hasOwnMarks := r.Erasures != nil && r.Erasures.Table == w.table.Definition.Name
	if isOfTable := r.Entry != nil || r.History != nil || r.Horizon != 0 || hasOwnMarks; isOfTable {
		if err := w.includeTable(); err != nil {
			return err
		}
	}
	return w.encode(r)
}

func (w *Writer) encode(r Record) error {
	if err := w.encoder.Encode(r); err != nil {
		return fmt.Errorf("write the increment: %w", err)
	}
	return nil
}

// Close writes the summary. It does not close the destination.
func (w *Writer) Close() error {
	if w.Summary.HasPlugins || w.Summary.Position.Definitions != w.Request.Since.Definitions {
		w.Summary.HasChanges = true
	}
	summary := w.Summary
	if w.Request.OmitsIdle {
		summary = summary.RelativeTo(w.Request.Since.Tables)
	}
	if err := w.encode(Record{Summary: &summary}); err != nil {
		return err
	}
	return w.compressor.Close()
}

// Hash returns a hash of plain data without maps. It is never 0.
func Hash(v any) uint64 { return xxh3.Hash(Encode(v)) | 1 }

// Encode returns plain data in CBOR.
func Encode(v any) []byte {
	encoded, err := cbor.Marshal(v)
	if err != nil {
		panic("increment: a type that CBOR cannot encode: " + err.Error())
	}
	return encoded
}
