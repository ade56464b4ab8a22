package engine

// What the catalogue records for the files that a restore has lost; see api_lost_files.go.

import (
	"fmt"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
)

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
