package readreplica

import (
	"context"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.OverlapReporter = (*Replica)(nil)

// OverlapReports asks the core; see [kv.OverlapReporter]. It fails offline.
func (r *Replica) OverlapReports(ctx context.Context, of kv.Person) ([]kv.OverlapReport, error) {
	of = r.orOwn(of)
	reports, err := forward(ctx, r, func(c *rest.Client) ([]kv.OverlapReport, error) { return c.OverlapReports(ctx, of) })
	return r.dismissed.removeFrom(of, reports), err
}

// DismissOverlapReports asks the core; see [kv.OverlapReporter]. It fails offline.
func (r *Replica) DismissOverlapReports(ctx context.Context, of kv.Person, reports ...kv.OverlapReport) error {
	of = r.orOwn(of)
	_, err := forward(ctx, r, func(c *rest.Client) (struct{}, error) {
		return struct{}{}, c.DismissOverlapReports(ctx, of, reports...)
	})
	if err == nil {
		r.dismissed.add(of, reports)
	}
	return err
}

// orOwn names this device to a cluster without users.
func (r *Replica) orOwn(p kv.Person) kv.Person {
	if p == (kv.Person{}) && r.device != nil {
		p.Device = r.device.ID()
	}
	return p
}

// dismissals has the latest reports that were dismissed. The replica may move to a core that has not heard of that yet.
type dismissals struct {
	mu     sync.Mutex
	latest lru.Cache[dismissal, struct{}]
}

type dismissal struct {
	of    kv.Person
	id    string
	order int64
}

func (d *dismissals) add(of kv.Person, reports []kv.OverlapReport) {
	const bytesEach, maxBytes = 256, 1 << 20
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range reports {
		d.latest.Put(dismissal{of, reports[i].ID, reports[i].Order}, struct{}{}, int64(bytesEach+len(of.User)))
	}
	d.latest.Trim(maxBytes)
}

func (d *dismissals) removeFrom(of kv.Person, reports []kv.OverlapReport) []kv.OverlapReport {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(reports, func(r kv.OverlapReport) bool {
		_, isDismissed := d.latest.Peek(dismissal{of, r.ID, r.Order})
		return isDismissed
	})
}
