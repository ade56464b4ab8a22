package kvnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/member"
)

// found returns the member, after founding the groups with all known members unless somebody has.
func (n *Node) found(ctx context.Context) (*member.Member, error) {
	if m := n.consistent.Member(); m != nil && m.IsFounded() {
		return m, nil
	}
	e, err := n.readyEngine(ctx)
	if err != nil {
		return nil, err
	}
	members, err := e.Members(ctx)
	if err != nil {
		return nil, err
	}
	_ = n.dropExtinct(ctx, e, members) // it counts here also if others have not confirmed it
	if len(e.Censuses()) > 0 {
		return n.wake(e) // and its verbs wait for a copy
	}
	err = e.Invite(ctx, func() (err error) {
		if members, err = n.promisers(ctx); err == nil {
			err = n.checkFounders(members)
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrNotAcknowledged) { // who has not heard it gives no promise
		return nil, err
	}
	m, err := n.wake(e)
	if err != nil || m.IsFounded() {
		return m, err
	}
	if err = m.Found(ctx, namesOfMembers(members)); errors.Is(err, strong.ErrNotBootstrapped) {
		return nil, unborn(err, "try again, and see 'kvnode cluster health' at each member")
	}
	return m, err
}

// checkFounders refuses a birth that is sure to fail, before any member opens a store for it.
func (n *Node) checkFounders(members []Member) error {
	if i := slices.IndexFunc(members, func(m Member) bool { return !m.Connected }); i >= 0 {
		err := fmt.Errorf("%w: no promise from %s, which is away", strong.ErrNotBootstrapped, members[i].Name)
		return unborn(err, "start it, or go on without it after 'kvnode cluster forget "+members[i].Name+"'")
	}
	if len(members) > 1 && n.cfg.DataDir == "" && !slices.ContainsFunc(members, func(m Member) bool { return m.Disc }) {
		return &member.ExplainedError{Text: strong.ErrNoDisk.Error(), As: []error{ErrUnsupported, strong.ErrNoDisk}}
	}
	return nil
}

func unborn(err error, advice string) error {
	return &member.ExplainedError{Text: err.Error() + "; " + advice, As: []error{ErrNoQuorum, err}}
}

// promisers returns the known members, if each address of Config.Join is that of one. Whoever is behind
// another may have a group, or found one.
func (n *Node) promisers(ctx context.Context) ([]Member, error) {
	i, err := n.incarnation(ctx)
	if err != nil {
		return nil, err
	}
	members, err := i.engine.Members(ctx)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(n.cfg.Join))
	var asking sync.WaitGroup
	for k, addr := range n.cfg.Join {
		if _, isWaived := n.waived.Load(addr); !isWaived && !slices.ContainsFunc(members, func(m Member) bool { return m.Route == addr }) {
			asking.Go(func() { errs[k] = i.findMember(ctx, addr, members) })
		}
	}
	asking.Wait()
	if k := slices.IndexFunc(errs, func(err error) bool { return err != nil }); k >= 0 {
		err := fmt.Errorf("%w: no promise from --join %s (%s)", strong.ErrNotBootstrapped, n.cfg.Join[k], errs[k].Error())
		return nil, unborn(err, "start that node, or go on without it after 'kvnode cluster forget "+n.cfg.Join[k]+"'")
	}
	return members, nil
}

func (i *incarnation) findMember(ctx context.Context, addr string, members []Member) error {
	id, err := i.bus.Identify(ctx, addr)
	if err == nil && !slices.ContainsFunc(members, func(m Member) bool { return m.Incarnation.String() == id }) {
		return errors.New("the node there is no member yet")
	}
	return err
}

// waive lets a birth go on without an address of Config.Join, and reports whether it is one.
func (n *Node) waive(addr string) bool {
	isJoined := slices.Contains(n.cfg.Join, addr)
	if isJoined {
		n.waived.Store(addr, true)
	}
	return isJoined
}
