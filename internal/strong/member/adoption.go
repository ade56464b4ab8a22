package member

// Adoption.
//
// Sometimes a node has strong tables that cannot continue in their own group. Either a foreign
// group with more voters has appeared (foreign.go), or a recovery has orphaned the node's replica.
// Adoption copies those tables into the group that does continue. An operator starts it on one such
// node:
//
//  1. The node's group cedes its tables: it permanently stops accepting writes to them. An orphaned
//     replica accepts none anyway.
//  2. The node saves the tables to a backup file. Each is renamed to NAME.LABEL, where the label is
//     a hash that identifies the group or replica that it came from.
//  3. It moves its store aside, and joins the other group as a new disk.
//  4. It restores the file into that group, and records the label there as adopted.
//
// The file is named after the label and is kept until the last step is done, so an interrupted
// adoption can simply be repeated. The other nodes of the group that ceded its tables see the label
// in the hellos of the adopting group. They then move their own stores aside, and join too.

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

const (
	savedSuffix = ".adopt"
	// joinTime is how long an adoption waits for this node to get a replica of the other group.
	joinTime = 10 * time.Minute
)

// Adopt implements the method of [kv.Recoverer]. The slot must be awake.
func (s *Slot) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	if !s.adopting.TryLock() {
		return nil, fmt.Errorf("%w (an adoption is under way at this node)", kv.ErrLocked)
	}
	defer s.adopting.Unlock()
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{})
	if err := s.maybeHandOver(ctx); err != nil {
		return nil, err
	}
	labels, err := s.savedLabels()
	if err != nil || len(labels) == 0 {
		return nil, cmp.Or(err, s.network.whoIsToAdopt())
	}
	var all []kv.RestoredTable
	for _, label := range labels {
		counts, err := s.restore(ctx, label)
		if all = append(all, counts...); err != nil {
			// The cause is only logged, because its text may wrongly claim that nothing was
			// written.
			s.cfg.Alarm(fmt.Errorf("adoption was interrupted: %w", err))
			return all, fmt.Errorf("%w: the adoption was interrupted, see the log; this node keeps the tables in %s", kv.ErrTwoGroups, s.fileOf(label))
		}
	}
	return all, nil
}

// maybeHandOver performs steps 1 to 3 of an adoption, if a present node belongs to a group that
// must adopt this node's tables.
func (s *Slot) maybeHandOver(ctx context.Context) error {
	m := s.Member()
	m.refresh(ctx)
	all := s.network.all()
	own := &all[0]
	if !slices.ContainsFunc(all, func(h hello) bool { return own.yieldsTo(&h) }) {
		return nil
	}
	if err := s.awaitMajorityOfOthers(ctx); err != nil {
		return err
	}
	if !own.isOrphaned {
		if err := m.Cede(ctx); err != nil {
			return fmt.Errorf("close the tables of this node's group, which takes a majority of its voters: %w", err)
		}
	}
	if err := s.save(ctx, m); err != nil {
		return fmt.Errorf("save this node's tables: %w", err)
	}
	return s.reset(m, "this node's tables are being adopted")
}

// awaitMajorityOfOthers waits until a group that must adopt this node's tables is reachable, and
// every such group has a majority. Without a majority, the group could neither admit this node nor
// take its tables. It waits only long enough for an election.
func (s *Slot) awaitMajorityOfOthers(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, electionGrace)
	defer cancel()
	poll(ctx, func() bool {
		all := s.network.all()
		err = fmt.Errorf("%w: the other group of voters is unreachable: try again when it is connected", kv.ErrNoQuorum)
		for _, h := range all {
			if !all[0].yieldsTo(&h) {
				continue
			}
			if err = nil; !s.network.hasMajority(&h) {
				err = fmt.Errorf("%w: %s", kv.ErrNoQuorum, s.network.adviceWithoutMajority(&h))
				break
			}
		}
		return err == nil
	})
	return err
}

// save writes a backup of the member's replica, which no longer changes.
func (s *Slot) save(ctx context.Context, m *Member) (err error) {
	var status strong.Status
	poll(ctx, func() bool {
		status, err = m.status(ctx)
		return err != nil || !status.Shards[strong.Data].IsConcluding
	})
	if err != nil {
		return err
	}
	b, err := m.Backup(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), nil)
	if err != nil {
		return err
	}
	defer b.Close()
	if status.Standing == strong.Orphaned {
		b.SkipSharded() // the recovery has kept them, and this node's copies are incomplete
	}
	if s.saved.Load() == nil {
		folder, err := os.MkdirTemp("", "kvnode-adopt-")
		if err != nil {
			return err
		}
		s.saved.Store(&folder)
	}
	label := labelOf(status)
	b.Label(label)
	part := s.fileOf(label) + partSuffix
	head := archive.Head{
		Made: time.Now().UnixMilli(), Node: s.cfg.Name,
		HasWatchPrevious: b.HasWatchPrevious(), HasIndexesOrBags: b.HasIndexesOrBags(), HasShards: b.HasShards(), HasRedisTables: b.HasRedisTables(),
		HasOptionalIndexes: b.HasEachIndexes(), StrongVersion: b.Version(),
	}
	if err := writeBackup(ctx, part, b, head); err != nil {
		return errors.Join(err, os.Remove(part))
	}
	if err := os.Rename(part, s.fileOf(label)); err != nil {
		return err
	}
	return durable.SyncFolder(*s.saved.Load()) // before the store is moved aside
}

// writeBackup writes and syncs a backup file, and verifies that it can be read.
func writeBackup(ctx context.Context, name string, b *tables.Backup, head archive.Head) (err error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // the name is the node's own
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, file.Close()) }()
	to, err := archive.NewWriter(file, head)
	if err != nil {
		return err
	}
	if err := cmp.Or(b.Write(ctx, to), to.Close(), file.Sync()); err != nil {
		return err
	}
	if _, err = file.Seek(0, 0); err == nil {
		_, err = archive.Check(bufio.NewReader(file))
	}
	return err
}

func (s *Slot) restore(ctx context.Context, label string) ([]kv.RestoredTable, error) {
	joining, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	if err := s.awaitCopy(joining); err != nil {
		return nil, fmt.Errorf("join the other group: %w", err)
	}
	file, err := os.Open(s.fileOf(label))
	if err != nil {
		return nil, err
	}
	m := s.Member()
	counts, err := m.Restore(ctx, bufio.NewReader(file), kv.RestoreOptions{Mode: kv.RestoreMerge})
	if err = cmp.Or(err, file.Close()); err != nil {
		return counts, err
	}
	if err := m.NoteAdoption(ctx, label); err != nil {
		return counts, err
	}
	m.refresh(ctx)
	return counts, os.Remove(file.Name())
}

func (s *Slot) fileOf(label string) string { return filepath.Join(*s.saved.Load(), label+savedSuffix) }

// partSuffix is appended to the name of a backup file until it is complete.
const partSuffix = ".part"

// removeParts removes the incomplete files of a process that was killed during an adoption.
func (s *Slot) removeParts() {
	if s.saved.Load() == nil {
		return
	}
	files, _ := os.ReadDir(*s.saved.Load()) // an unreadable folder is reported elsewhere
	for _, f := range files {
		if strings.HasSuffix(f.Name(), savedSuffix+partSuffix) {
			_ = os.Remove(filepath.Join(*s.saved.Load(), f.Name()))
		}
	}
}

func (s *Slot) savedLabels() (labels []string, err error) {
	if s.saved.Load() == nil {
		return nil, nil
	}
	files, err := os.ReadDir(*s.saved.Load())
	for _, f := range files {
		if label, ok := strings.CutSuffix(f.Name(), savedSuffix); ok {
			labels = append(labels, label)
		}
	}
	return labels, err
}

// labelOf returns the label under which a node's tables would be adopted. All replicas of a group
// that has ceded its tables have the same label. Orphaned replicas may each have stopped at a
// different version, so their labels also depend on that.
func labelOf(status strong.Status) string {
	data := status.Shards[strong.Data]
	if status.Standing != strong.Orphaned {
		data.Version, data.Hash = 0, 0
	}
	sum := sha256.Sum256(fmt.Append(nil, data.Group.Origin, data.Group.Generation, data.Version, data.Hash))
	return hex.EncodeToString(sum[:4])
}
