package gateway

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// Sites implements [Store]. Whether a site may be lost depends on all tables, but the risks name
// only those that the user may read.
func (v View) Sites(ctx context.Context) ([]kv.SiteStatus, error) {
	if err := v.check(Sites); err != nil {
		return nil, err
	}
	all, err := v.gateway.store.Sites(ctx)
	if v.readsAll() {
		return all, err
	}
	all = slices.Clone(all)
	for i := range all {
		s := &all[i]
		s.Risks, s.Notes, s.BytesSent, s.BytesReceived = v.withoutHiddenTables(s.Risks), v.withoutHiddenTables(s.Notes), 0, 0
	}
	return all, err
}

func (v View) withoutHiddenTables(risks []kv.SiteRisk) []kv.SiteRisk {
	risks = slices.Clone(risks)
	for i := range risks {
		risks[i].Tables = without(risks[i].Tables, v.hides)
	}
	return risks
}
