package history

// An expiry usually takes the key's history with it. A member of a space could thus erase a document, by giving it a time
// to live of a millisecond. So an expiry that an end user has set counts as that user's delete, unless the table's own
// time to live would have ended no later. Each node makes the entry of that delete by itself, with the same ID.

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/lost"
)

// shortening describes the key's latest edit with ShortensLife. It outlives that entry, which its author could push out.
type shortening struct {
	_            struct{} `cbor:",toarray"`
	User, Device string
	Accepted     clock.Timestamp
	Creation     int64
	// Expires is the expiry time of that edit, and Ordinary the latest one that the table or an operator has set since.
	Expires, Ordinary int64
}

// explains reports whether an expiry time counts as the end user's. It may be that of an earlier sibling. s may be nil.
func (s *shortening) explains(expires int64) bool {
	return s != nil && (expires == s.Expires || expires != s.Ordinary)
}

func (e *Edit) keepsValue() bool {
	return e.Kind == Changed && e.HasBase() && bytes.Equal(e.Base, e.Value)
}

// changesNothing reports whether a write needs no entry, as when an operator has only set a time to live.
func (e *Edit) changesNothing() bool {
	return e.keepsValue() && !e.IsUndo && !e.ShortensLife && !lost.HasSentChange(e.Delivery)
}

// noteExpiryTime updates the summary, and removes an ordinary expiry time from the edit.
func (k *keyHistory) noteExpiryTime(e *Edit) {
	isLatest := k.Shortened == nil || e.Accepted > k.Shortened.Accepted
	switch {
	case e.Expires == 0, !isLatest, !k.keeps(&e.Head):
		// The edit says nothing about the key's present expiry time.
	case e.Kind == Changed && !e.IsCurrent && k.isDeletedBy(e.Expires):
		// Ben's time to live has ended while Anna is typing. Her saves still carry the expiry time that she has read.
		e.ShortensLife = false
	case e.ShortensLife:
		k.Shortened = &shortening{User: e.User, Device: e.Device, Accepted: e.Accepted, Creation: e.Creation, Expires: e.Expires}
	case k.Shortened != nil:
		k.Shortened = new(*k.Shortened)
		k.Shortened.Ordinary = e.Expires
	}
	if !e.ShortensLife {
		e.Expires = 0
	}
}

// isDeletedBy reports whether an end user's expiry time has already put the key in the trash.
func (k *keyHistory) isDeletedBy(expires int64) bool {
	if k.Shortened == nil || k.Trash == nil {
		return false
	}
	hasExpiredSince := k.Trash.Accepted > k.Shortened.Accepted && k.hasIDOfExpiry(*k.Trash)
	return hasExpiredSince && expires == k.Shortened.Expires
}

func (k *keyHistory) idOfExpiry(at clock.Timestamp) ID {
	return IDOfDot(clock.Dot{}, at).withKey(k.key)
}

func (k *keyHistory) isExpiry(h *Head) bool {
	return h.Kind == Deleted && k.hasIDOfExpiry(h.Position)
}

func (k *keyHistory) hasIDOfExpiry(p Position) bool { return p.ID == k.idOfExpiry(p.Accepted) }

// causesOfExpiries maps each delete by an expiry to the edit that has set its time. An undo of that edit takes back both. It
// cannot name the delete, which has no entry until the expiry is carried out, perhaps by the undo's own write.
func (k *keyHistory) causesOfExpiries(inOrderOfAcceptance []*Head) map[ID]*Head {
	causes, latestOfUser := map[ID]*Head{}, map[string]*Head{}
	for _, h := range inOrderOfAcceptance {
		if h.ShortensLife {
			latestOfUser[h.User] = h
		} else if cause := latestOfUser[h.User]; cause != nil && k.isExpiry(h) {
			causes[h.ID] = cause
		}
	}
	return causes
}

// addExpiry applies an edit of the kind Expired.
func (k *keyHistory) addExpiry(e *Edit) {
	last := e.Previous
	user, device := k.authorOfExpiry(last)
	if user == "" {
		k.expire(e.Accepted)
		return
	}
	if k.isDeletedBy(last.Expires) && last.Accepted > k.Trash.Accepted {
		return // a late save had expired when it arrived, so the key has never returned
	}
	// It comes after the value, whose expiry time may have been in the past, and before anything that has seen it expired.
	at := max(clock.TimestampOf(time.UnixMilli(last.Expires))-1, last.Accepted+1)
	deleted := Edit{
		Key: k.key, Base: last.Value,
		Time: at, Accepted: at, ID: k.idOfExpiry(at),
		Kind: Deleted, Actor: last.Actor, Counter: last.Counter, User: user, Device: device, Creation: last.Creation, Read: last.Accepted,
		IsCurrent: e.IsCurrent,
	}
	k.add(deleted)
}

// authorOfExpiry returns the end user who has set the expiry time of a version, or "".
func (k *keyHistory) authorOfExpiry(last *Edit) (user, device string) {
	switch {
	case last == nil:
		return "", ""
	case k.isNewerShortening(last):
		return last.User, last.Device
	case k.Shortened.explains(last.Expires):
		return k.Shortened.User, k.Shortened.Device
	case !last.ShortensLife:
		return "", ""
	case k.table.HasTTL && k.table.isTooOld(last.Accepted), k.hasEntryOf(last):
		// Anna's save has only kept the expiry time that the key had. Without an entry, that is assumed if the table sets one.
		return "", ""
	}
	// The entry that would tell is too old, or has yet to be copied.
	return last.User, last.Device
}

// isNewerShortening is for a write that has only set a time to live, at another node. Its entry may arrive after the expiry.
func (k *keyHistory) isNewerShortening(last *Edit) bool {
	s := k.Shortened
	if s == nil || !last.ShortensLife {
		return false
	}
	isLaterChoice := last.Accepted > s.Accepted && last.Expires != s.Expires
	return isLaterChoice && s.explains(last.Expires) && !k.hasEntryOf(last)
}

func (k *keyHistory) hasEntryOf(e *Edit) bool {
	return slices.ContainsFunc(k.items(), func(it *item) bool { return !it.IsVoid && it.Dot() == e.Dot() })
}

// mayHaveExpiredWithSiblings is for a key that expires while two people are typing. The entry of that delete has only the
// newest sibling, so only a replay can put back what both have typed.
func (k *keyHistory) mayHaveExpiredWithSiblings(ctx context.Context, expiry *Edit) bool {
	caller.KeyLimiterOf(ctx).ChargeRead(int(k.Edits), 0)
	r := emptyReplay(ctx, k)
	at := r.indexOf[expiry.ID]
	canReplay := slices.ContainsFunc(r.heads[:at], func(h *Head) bool { return h.IsCurrent })
	return canReplay && !r.heads[at].IsCurrent
}
