// Package replicapage cuts the list of read replicas and devices into pages.
//
// A page cursor is the place of the last row in the order of the list, so it reveals nothing that the row does not,
// and stays valid at any node while rows come and go. Rows that have the same place are never separated.
package replicapage

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// MaxLimit is the default and the highest limit of a page.
const MaxLimit = 1000

// Group is a part of the list.
type Group byte

// The groups, in their order.
const (
	// Replicas and HeardDevices are sorted by name and start.
	Replicas Group = iota + 1
	HeardDevices
	// UnheardDevices are known only from their receipts, and are sorted by ID.
	UnheardDevices
)

// Place is a position in the list. The zero value is before all rows.
type Place struct {
	Group Group
	// Name is the ID of an unheard device.
	Name    string
	started int64
}

func placeOf(r *kv.ReadReplica) Place {
	switch {
	case r.Device == nil:
		return Place{Replicas, r.Name, r.Started.UnixNano()}
	case r.Core != "":
		return Place{HeardDevices, r.Name, r.Started.UnixNano()}
	}
	return Place{Group: UnheardDevices, Name: r.Device.ID}
}

func (p Place) compare(other Place) int {
	return cmp.Or(cmp.Compare(p.Group, other.Group), cmp.Compare(p.Name, other.Name), cmp.Compare(p.started, other.started))
}

func (p Place) cursor() string {
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint64([]byte{byte(p.Group)}, uint64(p.started)), p.Name...))
}

// Parse returns the place after which a page begins, and its limit. Error: kv.ErrBadOption.
func Parse(q kv.ReadReplicaQuery) (after Place, limit int, _ error) {
	const nameOffset = 1 + 8
	limit = min(cmp.Or(q.Limit, MaxLimit), MaxLimit)
	b, err := base64.RawURLEncoding.DecodeString(q.After)
	switch {
	case limit < 0:
		return after, 0, fmt.Errorf("%w: limit %d: give a positive number", kv.ErrBadOption, limit)
	case q.After == "":
		return after, limit, nil
	case err != nil || len(b) < nameOffset || Group(b[0]) < Replicas || Group(b[0]) > UnheardDevices:
		return after, 0, fmt.Errorf("%w: %.64q is not a page cursor: pass the field next of the previous page", kv.ErrBadOption, q.After)
	}
	return Place{Group(b[0]), string(b[nameOffset:]), int64(binary.BigEndian.Uint64(b[1:]))}, limit, nil
}

// Cut returns a page of the rows, which may be in any order, and which it modifies. Error: kv.ErrBadOption.
func Cut(rows []kv.ReadReplica, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	after, limit, err := Parse(q)
	if err != nil {
		return kv.ReadReplicaPage{}, err
	}
	rows = slices.DeleteFunc(rows, func(r kv.ReadReplica) bool { return placeOf(&r).compare(after) <= 0 })
	slices.SortStableFunc(rows, func(a, b kv.ReadReplica) int { return placeOf(&a).compare(placeOf(&b)) })
	for n := limit; n < len(rows); n++ {
		if last := placeOf(&rows[n-1]); last != placeOf(&rows[n]) {
			return kv.ReadReplicaPage{Replicas: rows[:n:n], Next: last.cursor()}, nil
		}
	}
	return kv.ReadReplicaPage{Replicas: rows}, nil
}
