package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// The hashes in field stamps mean something only to the module. So the properties here make their stamps
// from the module's own lists of changes, as a node does.

// changeLister is a resolver that may list changes; *plugins.Module is one.
type changeLister interface {
	ListChanges(ctx context.Context, e plugins.Edit) (plugins.Changes, error)
}

// stampProperties returns the properties of a module that exports list_changes.
func stampProperties() (required, recommended []propertySpec) {
	required = []propertySpec{{
		name: "field-stamps", required: true, inputs: alsoAsPairs(everyKind), test: testStampTraps,
		rule: "the handler does not trap on field stamps, whether or not they match a version",
	}}
	recommended = []propertySpec{
		{
			name: "list-changes", inputs: alsoAsPairs(everyKind), test: testListChanges,
			rule: "list_changes does not trap, and lists nothing for a value that equals its base",
		},
		{
			name: "newer-change", inputs: threeWay, test: testNewerChange,
			rule: "where the newest version wins, the older one wins instead if it matches the field stamp",
		},
	}
	return required, recommended
}

// listing is how one call of list_changes ended. An error that the module reports gives no changes.
type listing struct {
	changes []abi.Change
	trap    string
}

// list lists the changes from a conflict's base to a version. Like a node, it skips creations and deletes.
func (k *checker) list(ctx context.Context, in plugins.Input, v plugins.Version) (listing, error) {
	lister, ok := k.subject.Reused.(changeLister)
	isEdit := in.Base != nil && !in.Base.Deleted && !v.Deleted
	if !ok || !isEdit {
		return listing{}, nil
	}
	listed, err := lister.ListChanges(ctx, plugins.Edit{Key: in.Key, Base: in.Base.Value, Value: v.Value, Config: in.Config})
	k.calls++
	k.spent += listed.Fuel
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return listing{trap: trap.Reason}, nil
	}
	if errors.Is(err, plugins.ErrNotListed) {
		return listing{}, nil
	}
	return listing{changes: listed.List}, err
}

// withStamps returns a conflict of two versions with stamps of the changes, dated at the newer version.
func withStamps(in plugins.Input, edit int, changes ...abi.Change) plugins.Input {
	in.Stamps, in.Edit = nil, edit
	for _, c := range changes {
		in.Stamps = append(in.Stamps, abi.Stamp{Change: c, Time: in.Versions[1].Time, Earliest: in.Versions[1].Time})
	}
	return in
}

// possibleChanges returns lists of changes that match each version, the base, and nothing.
func (k *checker) possibleChanges(ctx context.Context, in plugins.Input) ([][]abi.Change, error) {
	older, newer, base := in.Versions[0], in.Versions[1], in.Versions[1]
	if in.Base != nil {
		base = *in.Base
	}
	var lists [][]abi.Change
	for _, edit := range [][2]plugins.Version{{base, older}, {base, newer}, {older, base}} {
		in.Base = &edit[0]
		l, err := k.list(ctx, in, edit[1])
		if err != nil {
			return nil, err
		}
		lists = append(lists, l.changes)
	}
	unmatched := slices.Clone(lists[0])
	for i := range unmatched {
		unmatched[i].Value++
	}
	lists = append(lists, unmatched, []abi.Change{{Kind: abi.Removed}})
	return slices.DeleteFunc(lists, func(l []abi.Change) bool { return len(l) == 0 }), nil
}

// testStampTraps leaves a conflict that also traps without stamps to the other properties.
func testStampTraps(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if len(in.Versions) != 2 {
		return finding{}, nil
	}
	if plain, err := k.call(ctx, withStamps(in, 0)); err != nil || plain.trap != "" {
		return finding{}, err
	}
	lists, err := k.possibleChanges(ctx, in)
	for _, changes := range lists {
		for edit := range in.Versions {
			stamped := withStamps(in, edit, changes...)
			if o, err := k.call(ctx, stamped); err != nil || o.trap != "" {
				return finding{problem: o.trap, applies: true, shown: new(fixture.New("", stamped))}, err
			}
		}
	}
	return tested(""), err
}

func testListChanges(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if in.Base == nil {
		return finding{}, nil
	}
	for _, v := range []plugins.Version{*in.Base, in.Versions[0], in.Versions[1]} {
		switch l, err := k.list(ctx, in, v); {
		case err != nil:
			return finding{}, err
		case l.trap != "":
			return tested("list_changes traps, so the edit gets no stamps: " + l.trap), nil
		case len(l.changes) > 0 && slices.Equal(v.Value, in.Base.Value):
			return tested("list_changes lists a change although the value equals the base"), nil
		}
	}
	return tested(""), nil
}

// changesOfResult returns the changes from a conflict's base to its result.
func (k *checker) changesOfResult(ctx context.Context, in plugins.Input) ([]abi.Change, error) {
	v, err := k.view(ctx, in)
	if err != nil || !v.decided {
		return nil, err
	}
	l, err := k.list(ctx, in, v.version)
	return l.changes, err
}

// lostByTime returns the changes of the older version that the result has only if that version is the newer.
func (k *checker) lostByTime(ctx context.Context, in plugins.Input) ([]abi.Change, error) {
	swapped := with(in, slices.Clone(in.Versions))
	swapped.Versions[0].Value, swapped.Versions[1].Value = in.Versions[1].Value, in.Versions[0].Value
	own, errOwn := k.list(ctx, in, in.Versions[0])
	asOlder, errOlder := k.changesOfResult(ctx, in)
	asNewer, errNewer := k.changesOfResult(ctx, swapped)
	var lost []abi.Change
	for _, c := range own.changes {
		isReplaced := slices.ContainsFunc(asOlder, func(d abi.Change) bool { return d.Place == c.Place && d.Value != c.Value })
		if c.Kind == abi.Changed && isReplaced && slices.Contains(asNewer, c) {
			lost = append(lost, c)
		}
	}
	return lost, errors.Join(errOwn, errOlder, errNewer)
}

func testNewerChange(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	lost, err := k.lostByTime(ctx, in)
	if err != nil || len(lost) == 0 {
		return finding{}, err
	}
	for edit := range in.Versions {
		stamped := withStamps(in, edit, lost[0])
		if kept, err := k.changesOfResult(ctx, stamped); err != nil || !slices.Contains(kept, lost[0]) {
			problem := fmt.Sprintf("the older version matches the stamp of the place %d, but its change is not in the result", lost[0].Place)
			return finding{problem: problem, applies: true, shown: new(fixture.New("", stamped))}, err
		}
	}
	return tested(""), nil
}
