package gateway

// Records that change hands; see package holders. Package access gives a holder an ordinary right on the prefix of each
// record. This file has what differs: the engine examines her writes of the record itself, and a former holder may
// deliver edits without learning anything of a value.

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/kv"
)

// noRecord follows a held prefix in the feed of a user who holds nothing. Her table is then empty instead of forbidden.
// No application's record has such a segment.
const noRecord = "\x00/"

var _ caller.Holder = (*writePlan)(nil)

// roleInRecord returns the role on which the user's write of a key depends, or holders.None if it does not depend on
// one. A user who has lost the record since the write was authorized counts as a former holder.
func (v View) roleInRecord(table, key string) holders.Role {
	h, ok := v.user.HoldingOf(table, key)
	switch {
	case !ok:
		return holders.None
	case h.Records.RoleOf(v.user.Name(), h.Record) == holders.Holder:
		return holders.Holder
	}
	return holders.Former
}

// WritesAsHolder implements caller.Holder.
func (p *writePlan) WritesAsHolder(table, key string) bool {
	return p.view.user.WritesAsHolder(table, key)
}

// CheckHeldEdit implements caller.Holder.
func (p *writePlan) CheckHeldEdit(key string, before, after []byte, changesExpiry bool) error {
	if err := holders.CheckEdit(before, after, changesExpiry); err != nil {
		return fmt.Errorf("%w: key %.128q: %w", access.ErrForbidden, key, err)
	}
	return nil
}

// RightToPut returns the right to put values. A former holder has it for attachments, of which she may add only new ones.
func (v View) RightToPut(table string, keys ...string) access.Right {
	right := Put.RightForKeys(table, keys...)
	if v.gateway.IsContentTable(table) {
		return right.WithFormerHolders()
	}
	return right
}

// withoutValue replaces the store's message for a write whose key the user may not read, as a former holder's. A check,
// a schema or a limit on sizes may have quoted the merged value in it.
func (v View) withoutValue(w *push.Write, a push.Answer) push.Answer {
	if a.Message == "" || v.user.Check(Get.RightForKeys(w.Table, w.Key)) == nil {
		return a
	}
	switch {
	case a.Outcome == push.Later:
		a.Message = "the node cannot accept this edit yet, and the device will send it again"
	case a.Outcome == push.Blocked && a.Reason != kv.BlockedForbidden:
		a.Message = "the record has changed hands, and this edit of it is refused: pass it to someone who may write the record"
	}
	return a
}

// followRecords makes the feed of an end user follow the records that she holds.
func (v View) followRecords(client *publisher.Client) error {
	checkLogin, onChange := client.CheckLogin, client.OnChange
	client.CheckLogin = func() error {
		if err := checkLogin(); err != nil {
			return err
		}
		return v.user.HoldersReady() // a changed users file can make the node read a table again
	}
	client.OnChange = func(changed func()) func() {
		stopRecords := v.user.OnChangeOfRecords(changed)
		if onChange == nil {
			return stopRecords
		}
		stopSpaces := onChange(changed)
		return func() {
			stopRecords()
			stopSpaces()
		}
	}
	return v.user.HoldersReady()
}
