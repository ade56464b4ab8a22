package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

// The engine keeps no consistent tables. It carries copies of their names to all members, also to those
// that no voter reaches, and whoever puts the two kinds together goes by these.

// Invite asks all members to get ready for consistent tables, for good, and waits until the connected ones
// have heard it. It fails with kv.ErrOldMembers while one of them knows no such tables, and else with what
// precheck says.
func (e *Engine) Invite(ctx context.Context, precheck func() error) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if !e.core.store.understands(releaseSix) {
		return fmt.Errorf("consistent tables: %w (%s)", kv.ErrOldMembers, e.core.published.Load().membersBelow(releaseSix))
	}
	if err := precheck(); err != nil {
		return err
	}
	return e.NoteCensus(ctx, backend.TableDirectory{})
}

// Invited is closed once this node knows of an invitation, or of any census.
func (e *Engine) Invited() <-chan struct{} { return e.core.store.invited }

// Censuses returns the latest that is known of each group. One that was recovered since has no names.
func (e *Engine) Censuses() (all []backend.TableDirectory) {
	s := e.core.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, key := range slices.Sorted(maps.Keys(s.facts.Censuses)) {
		if c := s.facts.InForce(s.facts.Censuses[key]); c.Origin != 0 {
			group := backend.Group{Origin: c.Origin, Generation: c.Generation}
			all = append(all, backend.TableDirectory{Group: group, Version: c.Version, Voters: c.Voters, Names: slices.Clone(c.Names)})
		}
	}
	return all
}

// NoteCensus writes a census down, unless it is outdated or says nothing new, and waits until the
// connected members have it.
func (e *Engine) NoteCensus(ctx context.Context, c backend.TableDirectory) error {
	next := catalogue.TableDirectory{Origin: c.Origin, Generation: c.Generation, Version: c.Version, Voters: c.Voters, Names: c.Names}
	return e.decideWhenReady(ctx, next.Key(), func(held []replica.Version) ([]byte, error) {
		isNews := len(held) != 1 // siblings are joined
		for _, v := range held {
			old, err := record.Decode[catalogue.TableDirectory](e.core.codec.Codec, v.Value)
			if err != nil || old.Version > next.Version {
				return nil, errUnchanged
			}
			isNews = isNews || old.Voters != next.Voters || !slices.Equal(old.Names, next.Names)
		}
		if !isNews {
			return nil, errUnchanged
		}
		return e.core.codec.Encode(next), nil
	})
}

// DropCensus removes the census of a group of which no member has a copy any more.
func (e *Engine) DropCensus(ctx context.Context, g backend.Group) error {
	key := catalogue.TableDirectory{Origin: g.Origin, Generation: g.Generation}.Key()
	return e.decideWhenReady(ctx, key, func([]replica.Version) ([]byte, error) { return nil, nil })
}

func (e *Engine) decideWhenReady(ctx context.Context, key string, decide decision) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.decide(ctx, key, decide); !errors.Is(err, errUnchanged) {
		return err
	}
	return nil
}

// Whose says whether the engine serves a table of this name, and whether a census has the name. It never
// waits, so a node that is not ready may know neither.
func (e *Engine) Whose(name string) (isOwn, isTaken bool) {
	s := e.core.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, isOpen := s.tables[name]
	return isOpen && !s.isRenamedLocked(t), s.facts.Taken[name]
}

// inviteLocked tells who waits for the first census.
func (s *store) inviteLocked() {
	select {
	case <-s.invited:
	default:
		if len(s.facts.Censuses) > 0 {
			close(s.invited)
		}
	}
}
