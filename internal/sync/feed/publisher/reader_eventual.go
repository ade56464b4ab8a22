package publisher

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// tokenInterval is how often a changed token is sent for a table without changes. Old tokens stop
// working some time after a node has restarted.
const tokenInterval = 10 * time.Second

// eventualReader reads the selected eventual tables, each from its own log.
type eventualReader struct {
	source feed.Source
	limit  int
	// tables lists the selected tables. All but the local and content tables have a log.
	tables []feed.Table
	logs   map[string]*tableLog
	// start is the index of the table that is read first. It moves on when a batch is full, so that a
	// busy table cannot starve the others.
	start   int
	scratch []byte
	// audience is that of this step.
	audience audience
	sent     *sentValues
	// time is state.time before this step.
	time time.Time
}

type tableLog struct {
	feed.Log
	id uint64
	// listed is the last step in which the table was selected, and complete the last one that reached
	// the end of the log.
	listed, complete uint64
	hasFailed        bool
	token            string
	tokenAt          time.Time
	// incompleteSince is zero while the table's description is complete; see device_rules.go.
	incompleteSince time.Time
}

func (r *eventualReader) close() {
	for _, l := range r.logs {
		l.Close()
	}
}

// token returns the latest token that was sent for a table, or "" if it has no log.
func (r *eventualReader) token(table string) string {
	if l := r.logs[table]; l != nil {
		return l.token
	}
	return ""
}

// list opens the logs of the wanted tables, and closes all others.
func (r *eventualReader) list(step uint64, isWanted func(feed.Table) bool, b *batch) error {
	all, err := r.source.Tables()
	if err != nil {
		return err
	}
	r.tables = r.tables[:0]
	now := time.Now()
	for _, t := range all {
		if !isWanted(t) {
			continue
		}
		switch err := r.follow(step, t, b); {
		case err == nil:
			if l := r.logs[t.Name]; l != nil {
				t = l.limitIncomplete(t, now)
			}
			r.tables = append(r.tables, t)
		case !errors.Is(err, kv.ErrNoTable): // otherwise it has just been dropped
			return err
		}
	}
	for name, l := range r.logs {
		if l.listed != step {
			l.Close()
			delete(r.logs, name)
		}
	}
	return nil
}

// follow makes sure that a table has a working log, unless it is a local, content or Redis table.
func (r *eventualReader) follow(step uint64, t feed.Table, b *batch) error {
	old := r.logs[t.Name]
	switch {
	case kinds.Has(t.Options, kinds.Unreplicated|kinds.Forwarded):
		return nil
	case old != nil && old.id == t.ID && !old.hasFailed:
		old.listed = step
		return nil
	}
	log, err := r.source.Follow(t)
	if err != nil {
		return err
	}
	if old != nil {
		if old.Close(); old.id == t.ID {
			b.lost = append(b.lost, t.Name)
		}
	}
	r.logs[t.Name] = &tableLog{Log: log, id: t.ID, listed: step, complete: step, token: log.Token(), tokenAt: time.Now()}
	return nil
}

// read adds sections up to the size limit. It returns the step up to which all logs are complete.
func (r *eventualReader) read(ctx context.Context, step uint64, b *batch) (complete uint64) {
	room, start, now := r.limit, r.start, time.Now()
	complete = step
	for i := range r.tables {
		t := r.tables[(start+i)%len(r.tables)]
		l := r.logs[t.Name]
		if l == nil {
			continue
		}
		if room > 0 {
			if room -= r.readSection(ctx, step, now, t, room, b); room <= 0 {
				r.start, b.isFull = (start+i+1)%len(r.tables), true
			}
		}
		complete = min(complete, l.complete)
	}
	if cap(r.scratch) > 2*r.limit {
		r.scratch = nil
	}
	return complete
}

// readSection adds the section of a table that has a log, if there is one to send, and returns its size.
func (r *eventualReader) readSection(ctx context.Context, step uint64, now time.Time, t feed.Table, room int, b *batch) int {
	l := r.logs[t.Name]
	encoder := sectionEncoder{audience: r.audience, main: sectionDraft{encoded: feed.StartSection(r.scratch[:0], feed.Live, t.Name)}}
	draft := &encoder.main
	draft.wholeBytes = len(draft.encoded)
	isAtEnd, err := l.Read(ctx, func(e *kv.Entry) bool {
		encoder.add(e, r.sent.replace(identityOf(t), e, r.time))
		return draft.wholeBytes < room
	})
	if err != nil { // the next step finds out whether the table was dropped or changes were lost
		l.hasFailed = true
		return 0
	}
	if isAtEnd {
		l.complete = step
	}
	hasNews := l.renewToken(now, draft.changes > 0)
	if hasNews {
		encoder.finish(t, l.token, b)
	}
	r.scratch = draft.encoded
	if !hasNews {
		return 0
	}
	return draft.wholeBytes + len(l.token)
}

// renewToken takes the log's token if that is due, and reports whether there is a section to send.
func (l *tableLog) renewToken(now time.Time, hasChanges bool) (hasNews bool) {
	if !hasChanges && now.Sub(l.tokenAt) < tokenInterval {
		return false
	}
	previous := l.token
	l.token, l.tokenAt = l.Token(), now // taken after the values were read, so that it covers them
	return hasChanges || l.token != previous
}
