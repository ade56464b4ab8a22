package data

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// errEarlierAttempt accompanies the error of a retry.
var errEarlierAttempt = errors.New("an earlier attempt may have been applied")

// mayBeApplied reports whether a write that has failed with err may be stored nevertheless, in whole or in part.
func mayBeApplied(err error) bool {
	if errors.Is(err, errEarlierAttempt) {
		return true
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return false
	}
	unknown := []string{"not_acknowledged", "outcome_unknown", "peer_failed", "unreachable", "bad_answer", "deadline_exceeded", "canceled", "internal"}
	return slices.Contains(unknown, rest.ProblemOf(err).Code)
}

// outcome is what is known about one entry of an import. A later request can only raise it.
type outcome int

const (
	notStored outcome = iota
	perhapsStored
	isStored
)

// outcomes has those of a batch's entries, which may be sent in several requests. It is safe for concurrent use.
type outcomes struct {
	mu      sync.Mutex
	byEntry map[entryID]outcome
}

// entryID identifies an entry in its batch. A line of JSON may have several keys, and a bag several rows of one key.
type entryID struct {
	line int
	key  string
}

// note records how a request has ended.
func (o *outcomes) note(items []importEntry, err error) {
	of := perhapsStored
	switch {
	case err == nil:
		of = isStored
	case !mayBeApplied(err):
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byEntry == nil {
		o.byEntry = make(map[entryID]outcome, len(items))
	}
	refused, isPartial := errors.AsType[*kv.RefusedKeysError](err)
	for _, item := range items {
		if id := (entryID{item.line, item.Key}); !isPartial || !slices.Contains(refused.Keys, item.Key) {
			o.byEntry[id] = max(o.byEntry[id], of)
		}
	}
}

// count returns the number of rows with an outcome that some entries stand for.
func (o *outcomes) count(items []importEntry, of outcome) (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, item := range items {
		if o.byEntry[entryID{item.line, item.Key}] == of {
			n += item.numLiveRows()
		}
	}
	return n
}

// summary says how many entries an import has stored.
func (b *batcher) summary(table string) string {
	noun := "entries"
	if b.done == 1 {
		noun = "entry"
	}
	text := fmt.Sprintf("put %d %s into %s", b.done, noun, table)
	if b.perhapsDone > 0 {
		text += fmt.Sprintf(", and %d more may be stored", b.perhapsDone)
	}
	return text
}
