package engine

// What the engine contributes to GET /statusz: the continuous backups, and the tables that cannot be written.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/backupreport"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

var errHandlerDisabled = errors.New("its handler is disabled, so concurrent edits are not merged: run 'kvnode plugin activate' with a working one")

// ReportBackup records the state of a continuous backup, which the cluster expects from then on.
func (e *Engine) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	report, err := backupreport.Normalize(report)
	if err != nil {
		return err
	}
	sh := e.shared
	return e.decideWhenReady(ctx, backupreport.KeyPrefix+report.Destination, func(held []replica.Version) ([]byte, error) {
		now := sh.cfg.Now()
		switch known, isExpected := backupreport.Status(sh.codec.Codec, report.Destination, held, now); {
		case isExpected && backupreport.IsRedundant(report, known):
			return nil, errUnchanged
		case !isExpected && len(sh.backupsIn(sh.store.catalogue.rep)) >= backupreport.MaxDestinations:
			return nil, reword.As(fmt.Sprintf("the cluster expects %d continuous backups, which is the limit: run 'kvnode backup --unfollow' for one",
				backupreport.MaxDestinations), kv.ErrBadOption)
		}
		return backupreport.Encode(sh.codec.Codec, report, now), nil
	})
}

// ForgetBackup undoes ReportBackup. It returns ErrNotFound if the cluster does not expect the backup.
func (e *Engine) ForgetBackup(ctx context.Context, destination string) error {
	sh := e.shared
	return e.decideWhenReady(ctx, backupreport.KeyPrefix+destination, func([]replica.Version) ([]byte, error) {
		var expected []string
		for _, b := range sh.backupsIn(sh.store.catalogue.rep) {
			expected = append(expected, b.Destination)
		}
		if !slices.Contains(expected, destination) {
			return nil, reword.As(fmt.Sprintf("the cluster expects no backup to %.512q: its destinations are %q", destination, expected), kv.ErrNotFound)
		}
		return nil, nil
	})
}

// Backups describes the continuous backups that the cluster expects, sorted by destination.
func (e *Engine) Backups() (all []kv.BackupStatus) {
	sh := e.shared
	sh.store.catalogue.view(func(r *replica.Replica) { all = sh.backupsIn(r) })
	return all
}

// backupsIn needs the lock of the catalogue, whose replica r is.
func (sh *sharedState) backupsIn(r *replica.Replica) (all []kv.BackupStatus) {
	for key, versions := range r.Prefix(backupreport.KeyPrefix) {
		destination := strings.TrimPrefix(key, backupreport.KeyPrefix)
		if b, isExpected := backupreport.Status(sh.codec.Codec, destination, versions, sh.cfg.Now()); isExpected {
			all = append(all, b)
		}
	}
	return all
}

// UnwritableTables returns the value of kv.Status.Unwritable.
func (e *Engine) UnwritableTables() (reasons map[string]string) {
	sh := e.shared
	for _, t := range sh.store.servedTables() {
		err := sh.whyUnwritable(t)
		if err == nil {
			continue
		}
		if reasons == nil {
			reasons = map[string]string{}
		}
		reasons[t.name] = err.Error()
		if len(reasons) == maxUnwritableTables {
			break
		}
	}
	return reasons
}

// maxUnwritableTables keeps the status short if one cause affects thousands of tables.
const maxUnwritableTables = 8

// whyUnwritable makes those checks of writes and pushes that do not depend on the key or the value.
func (sh *sharedState) whyUnwritable(t *table) error {
	if err := sh.checkLevel(t, []replica.Write{{}}, t.options.Ack); err != nil {
		return err
	}
	h, _ := sh.store.handler(t)
	keepsSiblingsOnPurpose := h.ByHand && !t.isThreeWay()
	isUnsynced := func(p *partition) (is bool) {
		p.view(func(*replica.Replica) { is = p.mayLackReceiptsLocked() })
		return is
	}
	switch {
	case h.Disabled && !keepsSiblingsOnPurpose:
		return errHandlerDisabled
	case t.isIncomplete():
		return errUnsynced
	case !t.replicatesEdits() || sh.published.Load().isOnlyMember():
		return nil
	case sh.isNewcomer():
		return errNewcomer
	case slices.ContainsFunc(t.parts[:], isUnsynced):
		return errUnsynced
	}
	return nil
}
