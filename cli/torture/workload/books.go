package workload

import (
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/strong/check"
)

type (
	run         = check.Run[string]
	observation = check.Observation[string]
)

// txnLog holds the transactions of one round, starting with the one that closed the previous round.
// begin, end and abandon are safe for concurrent use. The other methods require that no client is
// active.
type txnLog struct {
	// first is the ID of runs[0], and opened its version. Both are 0 in the first round.
	first  int
	opened uint64

	mu   sync.Mutex // guards runs
	runs []*run
}

// begin records a transaction as uncommitted, and returns its ID.
func (b *txnLog) begin(began int64, read, written []account) int {
	r := &run{Began: began, Reads: b.observationsOf(read)}
	for _, a := range written {
		r.Writes = append(r.Writes, a.key)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = append(b.runs, r)
	return b.first + len(b.runs) - 1
}

func (b *txnLog) end(id int, ended int64, version uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs[id-b.first].Ended, b.runs[id-b.first].Version = ended, version
}

func (b *txnLog) abandon(id int, isUnknown bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs[id-b.first].IsUnknown = isUnknown
}

func (b *txnLog) observationsOf(read []account) (all []observation) {
	for _, a := range read {
		all = append(all, observation{Key: a.key, Version: a.version, Author: a.author - b.first})
	}
	return all
}

// closing returns the transaction that closed the round.
func (b *txnLog) closing() *run { return b.runs[len(b.runs)-1] }

// check verifies that the transactions are serializable, and that the watcher saw exactly their
// writes after version since.
func (b *txnLog) check(watched []account, since uint64) error {
	// Model the watcher as an uncommitted transaction: it needs no place in the order, but may see
	// only committed writes.
	watcher := &run{Reads: b.observationsOf(watched)}
	runs := append(slices.Clone(b.runs), watcher)
	for _, r := range runs {
		for _, s := range r.Reads {
			if s.Author < 0 || s.Author >= len(b.runs) || s.Version != 0 && !slices.Contains(b.runs[s.Author].Writes, s.Key) {
				return fmt.Errorf("version %d of account %s was seen, which was overwritten in an earlier round or never written", s.Version, s.Key)
			}
		}
	}
	if err := check.Serializable(runs); err != nil {
		return err
	}
	return b.checkWatched(watcher.Reads, since)
}

func (b *txnLog) checkWatched(watched []observation, since uint64) error {
	seen := map[observation]bool{}
	for _, s := range watched {
		seen[s] = true
	}
	for i, r := range b.runs {
		for _, key := range r.Writes {
			if r.Version > since && !seen[observation{Key: key, Version: r.Version, Author: i}] {
				return fmt.Errorf("the watcher was not told of version %d of account %s", r.Version, key)
			}
		}
	}
	return nil
}

// forget keeps only the closing transaction.
func (b *txnLog) forget() {
	last := b.closing()
	last.Reads = nil
	b.first, b.opened, b.runs = b.first+len(b.runs)-1, last.Version, []*run{last}
}
