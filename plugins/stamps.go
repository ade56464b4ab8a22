package plugins

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/plugins/abi"
)

// Edit is the input of [Module.ListChanges]: what a client had read, and what it has saved.
type Edit struct {
	Key, Base, Value []byte
	// Config is the table's handler configuration, or empty.
	Config []byte
}

// Changes is the result of [Module.ListChanges].
type Changes struct {
	// List has at most abi.MaxStamps changes, each with another place.
	List []abi.Change
	// Edited has the places of the changes with the value abi.Edited, which List leaves out.
	Edited []uint64
	// Fuel is how much the call used.
	Fuel uint64
}

func (c *Changes) separateEdited() {
	for _, change := range c.List {
		if isEdited(change) {
			c.Edited = append(c.Edited, change.Place)
		}
	}
	c.List = slices.DeleteFunc(c.List, isEdited)
}

func isEdited(c abi.Change) bool { return c.Value == abi.Edited }

// ListChanges asks the module what an edit has changed. The call has the limits of a conflict, and always
// starts from the state after initialisation.
//
// It returns ErrNotListed if the module does not export list_changes, if that function returns an error, or if
// the edit is too large. It returns a *Trap if the call was aborted, and ErrHost if this node cannot run it now.
func (m *Module) ListChanges(ctx context.Context, e Edit) (Changes, error) {
	if !m.info.ListsChanges {
		return Changes{}, fmt.Errorf("%w: the module does not export %s", ErrNotListed, abi.ExportListChanges)
	}
	if m.refusesConfig(e.Config) {
		return Changes{}, fmt.Errorf("%w: %w", ErrNotListed, m.configErr)
	}
	if m.jsonMerge != nil {
		return m.listChangesByRules(ctx, e)
	}
	in := Input{Key: e.Key, Versions: []Version{{Value: e.Value}}, Base: &Version{Value: e.Base}, Config: e.Config}
	var frame abi.Frame
	in.fill(&frame)
	size := frame.Size()
	if reason := m.limits.frameViolation(&frame, size); reason != "" {
		return Changes{}, fmt.Errorf("%w: %s", ErrNotListed, reason)
	}
	var changes Changes
	var refusal error
	err := m.withPristine(ctx, size, func(i *instance) (err error) {
		changes.List, err = i.listChanges(&frame, size, &m.limits)
		changes.Fuel = i.used()
		if errors.Is(err, ErrNotListed) {
			refusal = err
			return nil // the instance can be used again
		}
		return err
	})
	changes.separateEdited()
	return changes, cmp.Or(err, refusal)
}

// listChangesByRules is ListChanges for a module that is linked with json-merge.
func (m *Module) listChangesByRules(ctx context.Context, e Edit) (Changes, error) {
	upgraded, err := m.Upgrade(ctx, e.Key, e.Config, e.Base, e.Value)
	if err != nil {
		return Changes{}, err
	}
	if upgraded.Failure != "" {
		return Changes{Fuel: upgraded.Fuel}, fmt.Errorf("%w: %s", ErrNotListed, upgraded.Failure)
	}
	e.Base, e.Value = upgraded.Values[0], upgraded.Values[1]
	e.Config = m.RulesWith(e.Config)
	changes, err := m.jsonMerge.ListChanges(pluginlimits.Unmeasured(ctx), e)
	changes.Fuel += upgraded.Fuel
	return changes, err
}

// listChanges calls list_changes on a frame of the given size.
func (i *instance) listChanges(f *abi.Frame, size uint64, limits *Limits) ([]abi.Change, error) {
	i.grant(limits, size)
	addr, err := i.frameBuffer(size)
	if err != nil {
		return nil, err
	}
	if addr == 0 {
		return nil, fmt.Errorf("%w: the handler has no room for a frame of %d bytes", ErrNotListed, size)
	}
	if i.list == nil {
		i.list = i.module.ExportedFunction(abi.ExportListChanges)
	}
	f.Encode(i.bytes()[addr:], addr)
	result, err := i.call(i.list, addr)
	if err != nil {
		return nil, err
	}
	if status := abi.Status(result); status != abi.StatusDone {
		reply, err := abi.DecodeReply(i.bytes(), addr, status)
		if err != nil {
			return nil, i.malformedAnswer(err)
		}
		return nil, fmt.Errorf("%w: %s", ErrNotListed, message(reply))
	}
	changes, err := abi.DecodeChanges(i.bytes(), addr)
	if err != nil {
		return nil, i.malformedAnswer(err)
	}
	return changes, nil
}

// validateStamps returns ErrInput if there are too many stamps, or if they come without an edit.
func (in *Input) validateStamps() error {
	if len(in.Stamps) > abi.MaxStamps {
		return fmt.Errorf("%w, and at most %d stamps: it has %d", ErrInput, abi.MaxStamps, len(in.Stamps))
	}
	if in.Edit < 0 || in.Edit >= len(in.Versions) {
		return fmt.Errorf("%w: the edit is version %d of %d", ErrInput, in.Edit, len(in.Versions))
	}
	return nil
}

// sortedByPlace returns stamps in the order of a frame. It does not change its argument.
func sortedByPlace(stamps []abi.Stamp) []abi.Stamp {
	byPlace := func(a, b abi.Stamp) int { return cmp.Compare(a.Place, b.Place) }
	if !slices.IsSortedFunc(stamps, byPlace) {
		stamps = slices.Clone(stamps)
		slices.SortFunc(stamps, byPlace)
	}
	return stamps
}
