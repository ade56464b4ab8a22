package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
)

// The catalogue records when the backup of each restored table was taken. By that a node tells which entries of a
// device are newer (api_lost.go). The same list has the times of other events of a restore.

// keyBackupTimes is the whole key of the record, which is a list of eventTime. Levels before 15 ignore it.
const keyBackupTimes = "z/backups"

// maxRestoreTime is how long devices keep the entries of a table that a restore has dropped, and has not brought back.
const maxRestoreTime = 7 * 24 * time.Hour

type eventTime struct {
	_     struct{} `cbor:",toarray"`
	Event uint64
	Time  int64 // in Unix milliseconds
}

func backupEvent(t *table) uint64 { return xxh3.HashStringSeed(t.name, t.epoch) }

// formerBackupEvent is the backup of the table that a restored one has replaced, if that was restored too.
func formerBackupEvent(t *table) uint64 { return xxh3.HashStringSeed("former "+t.name, t.epoch) }

// recoveryEvent is the first recovery of an entry since the table last went back.
func recoveryEvent(t *table) uint64 { return xxh3.HashStringSeed("recovery "+t.name, t.epoch) }

// mergeEvent is the last restore that has added keys to a table, and no edits to its history.
func mergeEvent(t *table) uint64 { return xxh3.HashStringSeed("merge "+t.name, t.epoch) }

// dropEvent is the drop of a table by a restore that has not succeeded yet.
func dropEvent(table string) uint64 { return xxh3.HashString("drop " + table) }

// noteBackupTime records the time for the current table. That must precede the swap, since devices then ask at once.
func (o *restoration) noteBackupTime() error {
	t, err := o.target()
	if err != nil {
		return err
	}
	o.current.beginsHistory = o.current.staged != nil
	isUsedByDevices := o.current.Handler != nil || kinds.Has(o.current.Options, kinds.References)
	if !isUsedByDevices || o.shared.restoreTime(backupEvent(t)) != 0 {
		return nil
	}
	if former, err := o.shared.store.table(t.name); err == nil {
		if err := o.shared.setRestoreTime(formerBackupEvent(t), o.shared.restoreTime(backupEvent(former))); err != nil {
			return err
		}
	}
	return o.shared.setRestoreTime(backupEvent(t), o.madeAt)
}

func (o *restoration) clearDropTimes() error {
	for _, name := range o.names() {
		if err := o.shared.setRestoreTime(dropEvent(name), 0); err != nil {
			return err
		}
	}
	return nil
}

func (sh *sharedState) isDroppedForRestore(table string) bool {
	at := sh.restoreTime(dropEvent(table))
	return at != 0 && at > sh.cutoff(timeOf(sh.time()), maxRestoreTime).UnixMilli()
}

func (sh *sharedState) setRestoreTime(event uint64, at int64) error {
	return sh.setEventTime(keyBackupTimes, event, at)
}

func (sh *sharedState) restoreTime(event uint64) int64 { return sh.eventTime(keyBackupTimes, event) }

// setEventTime changes a list of eventTime in the catalogue. A full list loses its oldest element.
func (sh *sharedState) setEventTime(key string, event uint64, at int64) error {
	if sh.eventTime(key, event) == at {
		return nil
	}
	_, events, err := sh.decideCatalogue(key, sh.stamp(), func(held []replica.Version) ([]byte, error) {
		all := slices.DeleteFunc(latestOfEach(sh.eventTimesIn(held)), func(e eventTime) bool { return e.Event == event })
		all = slices.Insert(all, 0, eventTime{Event: event, Time: at})
		return sh.codec.Encode(all[:min(len(all), catalogue.MaxRestoredTables)]), nil
	})
	sh.report(events...)
	return err
}

// eventTime returns 0 for an event that has not happened.
func (sh *sharedState) eventTime(key string, event uint64) (at int64) {
	for _, e := range sh.eventTimesIn(sh.store.catalogue.versions(key)) {
		if e.Event == event {
			at = max(at, e.Time)
		}
	}
	return at
}

func (sh *sharedState) eventTimesIn(versions []replica.Version) (all []eventTime) {
	for _, v := range versions {
		if times, err := record.Decode[[]eventTime](sh.codec.Codec, v.Value); err == nil {
			all = append(all, times...)
		}
	}
	return all
}

// latestOfEach leaves one element for each event. The lists of nodes that write at once have most events in common.
func latestOfEach(all []eventTime) (distinct []eventTime) {
	places := map[uint64]int{}
	for _, e := range all {
		if at, isListed := places[e.Event]; isListed {
			distinct[at].Time = max(distinct[at].Time, e.Time)
			continue
		}
		places[e.Event] = len(distinct)
		distinct = append(distinct, e)
	}
	return distinct
}

// What the catalogue records for the files that a restore has lost; see api_lost.go.

// maxFilesWait ends the wait for a restore whose node has died.
const maxFilesWait = 24 * time.Hour

// filesEvent is the start of a restore that includes a content table, and has not ended.
func filesEvent(table string) uint64 { return xxh3.HashString("files " + table) }

// announceFiles keeps nodes from deciding on files until end is called. Content tables are restored last, and browsers
// ask as soon as their documents have gone back.
func (o *restoration) announceFiles() (end func()) {
	set := func(at int64) {
		for _, name := range o.names() {
			if kinds.Has(o.tables[name].Options, kinds.References) {
				_ = o.shared.setRestoreTime(filesEvent(name), at) // it fails only if the engine is closed, and so does the restore
			}
		}
	}
	set(o.shared.time().UnixMilli())
	return func() { set(0) }
}

func (sh *sharedState) awaitsFiles(table string) bool {
	at := sh.restoreTime(filesEvent(table))
	return at != 0 && sh.time().UnixMilli()-at < maxFilesWait.Milliseconds()
}

func (sh *sharedState) hasRestoreTimes() bool {
	return len(sh.store.catalogue.versions(keyBackupTimes)) > 0
}

func fileKey(t *table, key []byte) uint64 { return xxh3.HashSeed(key, backupEvent(t)) }

// keyOfRecovered returns the key of a record, which is a lost.RecoveredFiles. Levels before 16 ignore it.
func keyOfRecovered(file uint64) string { return fmt.Sprintf("z/recovered/%02x", file%lost.NumLists) }

func (sh *sharedState) recoveredIn(versions []replica.Version) (all lost.RecoveredFiles) {
	for _, v := range versions {
		if list, err := record.Decode[lost.RecoveredFiles](sh.codec.Codec, v.Value); err == nil {
			all = all.Union(list)
		}
	}
	return all
}

func (sh *sharedState) recoveryOfFile(t *table, key []byte) lost.RecoveredFile {
	file := fileKey(t, key)
	return sh.recoveredIn(sh.store.catalogue.versions(keyOfRecovered(file))).Last(file)
}

func (sh *sharedState) noteRecoveredFile(f lost.RecoveredFile) error {
	key := keyOfRecovered(f.Key)
	if _, isAdded := sh.recoveredIn(sh.store.catalogue.versions(key)).With(f); !isAdded {
		return nil
	}
	_, events, err := sh.decideCatalogue(key, sh.stamp(), func(held []replica.Version) ([]byte, error) {
		list, _ := sh.recoveredIn(held).With(f)
		return sh.codec.Encode(list), nil
	})
	sh.report(events...)
	return err
}
