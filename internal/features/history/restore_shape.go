package history

// A report has only the values of one place, but a plugin upgrades whole documents. So each value is put into a document of the
// report's shape, which is then upgraded. The new place is where the results differ.
//
// If no such document is left, one is made up that has nothing but the place. The upgrade may then miss a member that it needs,
// so its result counts only if the key has the winner's value exactly as it has come out.

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/jsonplace"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/textruns"
)

// upgradeReport brings the places and values of a report to the plugin's shape. stored is what readers get for the key.
func (x *editRestore) upgradeReport(ctx context.Context, k *keyHistory, stored Value) error {
	// A program makes a report up from the documents that it has now.
	isMadeUp := x.Shape == 0 && x.Loser.Time.IsZero() && x.Winner.Time.IsZero()
	switch {
	case len(x.place) == 0:
		x.Base, x.Loser.Value, x.Winner.Value = x.shape.Of(x.Base), x.shape.Of(x.Loser.Value), x.shape.Of(x.Winner.Value)
		return nil
	case x.Shape == x.shape.Number, isMadeUp:
		return nil
	case x.Shape > x.shape.Number, x.place.EndsWithIndex(), x.Cut && !x.Winner.Removed:
		return x.errOtherShape()
	}
	document, err := x.findFormerDocument(ctx, k, stored)
	switch {
	case err != nil:
		return err
	case document != nil:
		return x.upgradeWithin(document)
	case x.Winner.Removed, x.Loser.MovedTo != nil:
		return x.errOtherShape()
	}
	if err := x.upgradeWithin(ownrules.WithShape(x.place.EmptyDocument(), x.Shape)); err != nil {
		return err
	}
	_, value := follow(x.place, present(x.shape.Of(stored.Bytes)))
	if !isAmong(value, x.Winner.Value, x.Loser.Value) {
		return x.refuse(changedSinceReason + ", or by the change of shape")
	}
	return nil
}

func (x *editRestore) errOtherShape() error {
	return x.refuse(fmt.Sprintf("its report cannot be converted after the change of shape from %d to %d", x.Shape, x.shape.Number))
}

// findFormerDocument returns the newest known value of the key that has the report's shape and room for its places, or nil.
func (x *editRestore) findFormerDocument(ctx context.Context, k *keyHistory, stored Value) ([]byte, error) {
	suits := func(document []byte) bool {
		hasRoom := func(p jsonplace.Place) bool {
			at, parent := follow(p[:len(p)-1], present(document))
			return parent != nil && slices.Equal(at, p[:len(p)-1])
		}
		hasCutValue := func() bool { return x.place.In(document) != nil }
		return ownrules.IsOfShape(document, x.Shape) && hasRoom(x.place) && hasRoom(x.reported) && (!x.Cut || hasCutValue())
	}
	if suits(stored.Bytes) {
		return stored.Bytes, nil
	}
	r := emptyReplay(ctx, k)
	defer func() { caller.KeyLimiterOf(ctx).ChargeRead(int(k.Edits), r.bytesRead) }()
	for _, h := range slices.Backward(r.heads) {
		e, err := r.read(h)
		switch {
		case err != nil:
			return nil, err
		case suits(e.Value):
			return e.Value, nil
		case e.IsCurrent && suits(e.Base):
			return e.Base, nil
		}
	}
	return nil, k.b.err
}

// upgradeWithin converts the report by means of a document of its shape.
func (x *editRestore) upgradeWithin(document []byte) error {
	u := placeUpgrade{shape: x.shape, document: textruns.Strip(document)}
	loser := x.Loser.Value
	if x.Cut {
		loser = x.place.In(u.document)
	}
	var place, reported jsonplace.Place
	if x.Loser.MovedTo == nil {
		place = u.newPlace(x.place, loser, x.Winner.Value)
		reported = place
	} else {
		place, reported = u.newPlace(x.place, loser, nil), u.newPlace(x.reported, loser, nil)
	}
	if len(place) == 0 || len(reported) == 0 {
		return x.errOtherShape()
	}
	base, winner := reported.In(u.with(x.reported, x.Base)), reported.In(u.with(x.reported, x.Winner.Value))
	loser = place.In(u.with(x.place, loser))
	if u.hasFailed || loser == nil && winner == nil {
		return x.errOtherShape()
	}
	x.place, x.reported = place, reported
	if x.RepeatedID {
		x.place, x.reported = place.WithRepeatedID(), reported.WithRepeatedID()
	}
	if !x.Cut {
		// The upgrade may give a removed member a default, or remove an empty one.
		x.Base, x.Loser.Value, x.Winner.Value = base, loser, winner
		x.Loser.Removed, x.Winner.Removed = loser == nil, winner == nil
	}
	return nil
}

// placeUpgrade upgrades the values of places within one document.
type placeUpgrade struct {
	shape     Shape
	document  []byte
	hasFailed bool
}

// with returns the upgrade of the document with a value at a place, or without the place for nil.
func (u *placeUpgrade) with(place jsonplace.Place, value []byte) []byte {
	document, hasParent := place.Set(u.document, value)
	upgraded := u.shape.Of(document)
	if !hasParent || !u.shape.fits(upgraded) {
		u.hasFailed = true
		return []byte("{}")
	}
	return bytes.TrimSpace(upgraded)
}

// newPlace returns the smallest place that has all differences between the upgrades of two values. It is empty if there is none,
// as when the upgrade drops the member, or splits it in two.
func (u *placeUpgrade) newPlace(place jsonplace.Place, one, other []byte) jsonplace.Place {
	changes := jsonplace.Changes(u.with(place, one), u.with(place, other))
	if len(changes) == 0 {
		return nil
	}
	common := changes[0].Place
	for _, c := range changes[1:] {
		for len(common) > len(c.Place) || !slices.Equal(common, c.Place[:len(common)]) {
			common = common[:len(common)-1]
		}
	}
	return common
}
