package plugins

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins/abi"
)

// ChecksWrites reports whether the module exports check_write.
func (m *Module) ChecksWrites() bool { return m.checksWrites }

// CheckWrite asks the module whether it accepts a write. A module without check_write accepts all. The call has the
// limits of a conflict, and always starts from the state after initialisation. A write that is too large for it is refused.
//
// It returns a *Trap if the call was aborted, and ErrHost if this node cannot run it now.
func (m *Module) CheckWrite(ctx context.Context, w writecheck.Write) (writecheck.Result, error) {
	if !m.checksWrites {
		return writecheck.Result{}, nil
	}
	if m.refusesConfig(w.Config) {
		return writecheck.Result{Refusal: m.configErr.Error()}, nil // it is an answer, the same on every node
	}
	if m.info.Shape > 0 {
		return m.checkUpgraded(ctx, w)
	}
	return m.checkAsGiven(ctx, w)
}

// checkUpgraded shows the check both values in the plugin's shape. It refuses a new value that cannot be upgraded, since
// the check would not find the members that it protects.
func (m *Module) checkUpgraded(ctx context.Context, w writecheck.Write) (writecheck.Result, error) {
	upgraded, err := m.Upgrade(ctx, w.Key, w.Config, w.Before, w.After)
	if _, isTrap := errors.AsType[*Trap](err); w.Before != nil && (isTrap || upgraded.Failure != "") {
		// An order had the priority "high" before the plugin expected numbers. Somebody must be able to correct or delete
		// it, so the check gets that value as it is.
		spent := upgraded.Fuel
		upgraded, err = m.Upgrade(ctx, w.Key, w.Config, nil, w.After)
		upgraded.Fuel += spent
		if len(upgraded.Values) > 0 {
			upgraded.Values[0] = w.Before
		}
	}
	if err != nil || upgraded.Failure != "" {
		return writecheck.Result{Refusal: upgraded.Failure, Fuel: upgraded.Fuel}, err
	}
	// The value is stored as it was sent, but an upgrade keeps only one of two members with the same name.
	if isUpgraded := !bytes.Equal(w.After, upgraded.Values[1]); isUpgraded {
		if name := jsonchanges.Find(w.Before, w.After).Repeated; name != nil {
			return writecheck.Result{Refusal: refusalOfRepeated(*name), Fuel: upgraded.Fuel}, nil
		}
	}
	w.Before, w.After = upgraded.Values[0], upgraded.Values[1]
	result, err := m.checkAsGiven(ctx, w)
	result.Fuel += upgraded.Fuel
	return result, err
}

func (m *Module) checkAsGiven(ctx context.Context, w writecheck.Write) (writecheck.Result, error) {
	if textruns.MayHave(w.Before) || textruns.MayHave(w.After) {
		prose := textruns.Parse(string(m.RulesWith(w.Config)))
		w.Before = prose.Strip(w.Before)
		w.After = prose.Strip(w.After)
	}
	w.Config = m.ownConfig(w.Config)
	found := jsonchanges.Find(w.Before, w.After)
	if found.Repeated != nil { // in {"paid":true,"paid":false} a check sees the last member, and SQLite the first
		return writecheck.Result{Refusal: refusalOfRepeated(*found.Repeated)}, nil
	}
	frame := frameOfWrite(&w, found)
	size := frame.Size()
	if reason := m.limits.frameViolation(&frame, size); reason != "" {
		return writecheck.Result{Refusal: "the value is too large to check: " + reason}, nil
	}
	var result writecheck.Result
	err := m.withPristineInTurn(ctx, size, func(i *instance) (err error) {
		result.Refusal, err = i.checkWrite(&frame, size, &m.limits)
		result.Fuel = i.used()
		return err
	})
	return result, err
}

func refusalOfRepeated(name string) string {
	return fmt.Sprintf("an object has the member %.64q twice: give it once", name)
}

func frameOfWrite(w *writecheck.Write, found jsonchanges.Found) abi.Frame {
	in := Input{Key: w.Key, Versions: []Version{{Deleted: true}}, New: w.Before == nil, Config: w.Config}
	if w.After != nil {
		in.Versions[0] = Version{Value: w.After, Expires: min(w.Expires, MaxExpires)}
	}
	if w.Before != nil {
		in.Base = &Version{Value: w.Before}
	}
	var frame abi.Frame
	in.fill(&frame)
	frame.Now = w.Now
	frame.Write = &abi.CheckedWrite{User: []byte(w.User.Name), Role: []byte(w.User.Role), Claims: w.User.Claims, IsEndUser: w.User.IsEndUser}
	frame.Write.Changes, frame.Write.Members = found.Changes, found.Members
	return frame
}

// checkWrite calls check_write on a frame of the given size.
func (i *instance) checkWrite(f *abi.Frame, size uint64, limits *Limits) (refusal string, _ error) {
	i.grant(limits, size)
	addr, err := i.frameBuffer(size)
	if err != nil {
		return "", err
	}
	if addr == 0 {
		return fmt.Sprintf("the value is too large to check: the handler has no room for a frame of %d bytes", size), nil
	}
	if i.check == nil {
		i.check = i.module.ExportedFunction(abi.ExportCheckWrite)
	}
	f.Encode(i.bytes()[addr:], addr)
	i.now = f.Now
	result, err := i.call(i.check, addr)
	status := abi.Status(result)
	if err != nil || status == abi.StatusDone {
		return "", err
	}
	reply, err := abi.DecodeReply(i.bytes(), addr, status)
	if err != nil {
		return "", i.malformedAnswer(err)
	}
	return cmp.Or(message(reply), "the check gave no reason"), nil
}
