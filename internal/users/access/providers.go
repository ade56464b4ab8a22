package access

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// checkInterval is how often Run looks for keys that are due, and for expired tokens.
const checkInterval = 5 * time.Second

// provider is an Issuer, ready for logins.
type provider struct {
	*Issuer

	source            *issuer.Source
	read, write, held []issuer.Template
	limits            Limits
	spaces            *spaces.Service // nil if it has none
	// records has the tables of Held by name, and heldGrants is the result of heldTemplates.
	records    map[string]*holders.Table
	heldGrants []issuer.Template
	// checkedKeys is the set against which the open streams were last checked.
	checkedKeys atomic.Pointer[issuer.KeySet]
}

// openProviders reads the files of keys again. Keys from the network survive the reload, since their
// provider may be unreachable. Run fetches them again soon, so that an operator can end a withdrawn key at once.
func (g *Guard) openProviders(f *File) ([]*provider, error) {
	dir := filepath.Dir(g.path)
	remote := map[issuer.Location]*issuer.Source{}
	if before := g.users.Load(); before != nil {
		for _, p := range before.providers {
			remote[p.location(dir)] = p.source
		}
	}
	providers := make([]*provider, len(f.Issuers))
	for n, i := range f.Issuers {
		source := remote[i.location(dir)]
		if source == nil || !source.IsRemote() {
			var err error
			if source, err = issuer.Open(i.location(dir), g.options.KeyDir, g.options.Logger.With("issuer", i.Name)); err != nil {
				return nil, fmt.Errorf("keys of the issuer %s: %w", i.Name, err)
			}
			remote[i.location(dir)] = source
		}
		if err := source.Keys().CheckNotEmpty(); err != nil {
			g.options.Logger.Warn("an issuer has no keys, so all its tokens are refused", "issuer", i.Name, "error", err)
		}
		if source.IsRemote() {
			source.MakeDue()
		}
		providers[n] = &provider{Issuer: i, source: source, read: templates(i.Read), write: templates(i.Write), held: templates(i.Held), limits: i.Limits.withDefaults()}
	}
	return providers, nil
}

// Run fetches the keys of the issuers now and then hourly, and forgets expired tokens, until done is closed.
// Without it, keys are fetched only for a token whose key is unknown, so a withdrawn key may remain valid.
func (g *Guard) Run(done <-chan struct{}) {
	if g == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var refreshing sync.WaitGroup
	refreshing.Go(func() {
		for ctx.Err() == nil {
			g.refreshKeys(ctx)
			g.tokens.dropExpired()
			select {
			case <-time.After(checkInterval):
			case <-ctx.Done():
			}
		}
	})
	<-done
	cancel()
	refreshing.Wait()
}

// FailingIssuers returns the issuers whose keys could not be fetched the last time, or that have none, by name.
func (g *Guard) FailingIssuers() map[string]kv.IssuerKeys {
	if g == nil {
		return nil
	}
	var failing map[string]kv.IssuerKeys
	for _, p := range g.users.Load().providers {
		isEmpty := p.source.Keys().CheckNotEmpty() != nil
		isFailing := p.source.IsFailing()
		if !isFailing && !isEmpty {
			continue
		}
		if failing == nil {
			failing = map[string]kv.IssuerKeys{}
		}
		switch {
		case !isFailing:
			failing[p.Name] = kv.IssuerKeysEmpty
		case p.source.Keys() == nil || isEmpty:
			failing[p.Name] = kv.IssuerKeysNone
		default:
			failing[p.Name] = kv.IssuerKeysOld
		}
	}
	return failing
}

// refreshKeys also ends the streams of tokens whose key has been withdrawn.
func (g *Guard) refreshKeys(ctx context.Context) {
	for _, p := range g.users.Load().providers {
		p.source.Refresh(ctx, time.Now())
		if keys := p.source.Keys(); p.checkedKeys.Swap(keys) != keys {
			g.recheckAll()
		}
	}
}

// QuotaRules returns the grants by which a node counts the data of end users.
func (g *Guard) QuotaRules() *quota.Rules {
	if g == nil {
		return nil
	}
	return g.users.Load().quotaRules
}

func quotaRulesOf(f *File) *quota.Rules {
	rules := &quota.Rules{}
	for _, i := range f.Issuers {
		rules.Grants = append(rules.Grants, i.spacesConfig().QuotaGrants(int64(i.Limits.withDefaults().StoredBytes))...)
		for _, t := range templates(i.Write) {
			rules.Grants = append(rules.Grants, quota.Grant{Template: t, Limit: int64(i.Limits.withDefaults().StoredBytes)})
		}
		for _, t := range i.heldTemplates() {
			rules.Grants = append(rules.Grants, quota.Grant{Template: t, Limit: int64(i.Limits.withDefaults().HeldBytes)})
		}
	}
	return rules
}
