package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
)

// damagedFile marks a store of strong tables in which a read has found damage. Such a store keeps serving its other keys,
// and the next process would not notice anything until somebody reads the same block.
const damagedFile = "DAMAGED"

func strongFolders() []string { return []string{dirlayout.Strong, dirlayout.Shards} }

// noteAlarm writes damagedFile if an alarm is about such damage.
func (d *Dir) noteAlarm(alarm error) {
	damage, is := errors.AsType[*disk.Damage](alarm)
	if !is || d.cfg.Path == "" {
		return
	}
	damaged, err := os.Stat(damage.Dir)
	isThatFolder := func(folder string) bool {
		info, err := os.Stat(filepath.Join(d.cfg.Path, folder)) // it may be a symbolic link
		return err == nil && os.SameFile(info, damaged)
	}
	if err == nil && slices.ContainsFunc(strongFolders(), isThatFolder) {
		_ = durable.WriteFile(filepath.Join(damage.Dir, damagedFile), nil) // the alarm is in the log anyway
	}
}

func (d *Dir) strongProblems() (all []string) {
	for _, folder := range strongFolders() {
		marker := filepath.Join(d.cfg.Path, folder, damagedFile)
		if _, err := os.Lstat(marker); err == nil {
			all = append(all, "some keys of strong tables cannot be read: follow docs/operations/recovery.md#a-voters-disk-fails, "+
				"or accept that by removing "+marker)
		}
	}
	return all
}
