package strongkind

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

// bootstrap returns this node's member, after bootstrapping the Raft groups if they do not exist
// yet. That needs a promise from every known node; see the package overview.
func (k *Kind) bootstrap(ctx context.Context) (*member.Member, error) {
	if m := k.slot.Member(); m != nil && m.IsFounded() {
		return m, nil
	}
	e, err := router.ReadyEngine(ctx, k.host)
	if err != nil {
		return nil, err
	}
	members, err := e.Members(ctx)
	if err != nil {
		return nil, err
	}
	_ = k.dropExtinctGroups(ctx, e, members) // takes effect locally even if other members do not confirm it
	if len(e.Censuses()) > 0 {
		return k.start(e) // groups exist elsewhere, and the member's verbs wait for a replica
	}
	err = e.Invite(ctx, func() (err error) {
		if members, err = k.participants(ctx); err == nil {
			err = k.checkParticipants(members)
		}
		return err
	})
	if err != nil && !errors.Is(err, kv.ErrNotAcknowledged) { // a member that missed the invitation gives no promise
		return nil, err
	}
	m, err := k.start(e)
	if err != nil || m.IsFounded() {
		return m, err
	}
	if err = m.Found(ctx, namesOf(members)); errors.Is(err, strong.ErrNotBootstrapped) {
		return nil, bootstrapError(err, "try again, and see 'kvnode cluster health' at each member")
	}
	return m, err
}

// participants returns the known members. It fails if an address of Config.Join that has not been
// waived leads to none of them, because the node there might have groups already, or bootstrap its
// own.
func (k *Kind) participants(ctx context.Context) ([]kv.Member, error) {
	e, err := k.host.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	members, err := e.Members(ctx)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(k.cfg.Join))
	var lookups sync.WaitGroup
	for i, addr := range k.cfg.Join {
		if _, isWaived := k.waived.Load(addr); !isWaived && !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Route == addr }) {
			lookups.Go(func() { errs[i] = k.checkIsMember(ctx, addr, members) })
		}
	}
	lookups.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		err := fmt.Errorf("%w: no promise from --join %s (%s)", strong.ErrNotBootstrapped, k.cfg.Join[i], errs[i].Error())
		return nil, bootstrapError(err, "start that node, or continue without it after 'kvnode cluster forget "+k.cfg.Join[i]+"'")
	}
	return members, nil
}

// checkIsMember asks the node at an address who it is, since a member may advertise another address.
func (k *Kind) checkIsMember(ctx context.Context, addr string, members []kv.Member) error {
	id, err := k.host.Identify(ctx, addr)
	if err == nil && !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Incarnation.String() == id }) {
		return errors.New("the node there is not a member yet")
	}
	return err
}

// checkParticipants refuses a bootstrap that is sure to fail, before any member opens a store for it.
func (k *Kind) checkParticipants(members []kv.Member) error {
	if i := slices.IndexFunc(members, func(m kv.Member) bool { return !m.Connected }); i >= 0 {
		err := fmt.Errorf("%w: no promise from %s, which is unreachable", strong.ErrNotBootstrapped, members[i].Name)
		return bootstrapError(err, "start it, or continue without it after 'kvnode cluster forget "+members[i].Name+"'")
	}
	if len(members) > 1 && k.cfg.DataDir == "" && !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Disc }) {
		return reword.As(strong.ErrNoDisk.Error(), kv.ErrUnsupported, strong.ErrNoDisk)
	}
	return nil
}

// bootstrapError adds advice to an error, and makes it match ErrNoQuorum.
func bootstrapError(err error, advice string) error {
	return reword.As(err.Error()+"; "+advice, kv.ErrNoQuorum, err)
}

// Waive lets this process bootstrap without a promise from an address of Config.Join. It reports
// whether addr is such an address.
func (k *Kind) Waive(addr string) bool {
	isJoined := slices.Contains(k.cfg.Join, addr)
	if isJoined {
		k.waived.Store(addr, true)
	}
	return isJoined
}
