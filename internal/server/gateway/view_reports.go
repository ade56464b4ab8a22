package gateway

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// OverlapReports implements [Store]. The reports have only what the user may read now.
func (v View) OverlapReports(ctx context.Context, of kv.Person) (shown []kv.OverlapReport, err error) {
	if of, err = v.personOf(of); err != nil {
		return nil, err
	}
	err = v.readInTurn(ctx, func() (spent time.Duration, err error) {
		shown, err = v.readableReports(ctx, of)
		for i := range shown {
			r := &shown[i]
			spent += timePerEdit + time.Duration(len(r.Base)+len(r.Loser.Value)+len(r.Winner.Value))*timePerByte
		}
		return spent, err
	})
	return shown, err
}

// DismissOverlapReports implements [Store].
func (v View) DismissOverlapReports(ctx context.Context, of kv.Person, reports ...kv.OverlapReport) (err error) {
	if of, err = v.personOf(of); err != nil {
		return err
	}
	return v.readInTurn(ctx, func() (time.Duration, error) {
		return time.Duration(len(reports)) * timePerEdit, v.gateway.store.DismissOverlapReports(ctx, of, reports...)
	})
}

// personOf returns whose reports a request is about. A replica leaves that to its core, which knows its writes by the
// replica's login.
func (v View) personOf(asked kv.Person) (kv.Person, error) {
	if err := v.check(OverlapReports); err != nil {
		return kv.Person{}, err
	}
	own := v.user.Name()
	switch {
	case asked.User != "" && asked.User != own:
		if err := v.user.Check(access.Everywhere(access.Admin)); err != nil {
			return kv.Person{}, fmt.Errorf("the reports of another user: %w", err)
		}
		return asked, nil
	case v.gateway.node == nil && v.user.IsEndUser():
		return kv.Person{User: own}, nil
	case v.gateway.node == nil:
		return kv.Person{}, nil
	case own != "":
		return kv.Person{User: own}, nil
	}
	return asked, nil
}

func (v View) readableReports(ctx context.Context, of kv.Person) ([]kv.OverlapReport, error) {
	all, err := v.gateway.store.OverlapReports(ctx, of)
	var shown []kv.OverlapReport
	for _, r := range slices.Backward(all) {
		if len(shown) < kv.MaxOverlapReports && v.user.Keys(access.Read, r.Table).Has(r.Key) {
			shown = append(shown, r)
		}
	}
	slices.Reverse(shown)
	return shown, err
}

// followReports returns the function for publisher.Client.Reports.
func (v View) followReports(ctx context.Context) func(device string, mustCheck bool) string {
	const pauseBetweenChecks = time.Second // a typist's page syncs several times a second
	var (
		digest    string
		version   int64
		checked   time.Time
		owesCheck bool
	)
	return func(device string, mustCheck bool) string {
		of, err := v.personOf(kv.Person{Device: device})
		if err != nil { // the feed is about to end
			return digest
		}
		current := v.gateway.node.ReportsVersion(of)
		owesCheck = (owesCheck || mustCheck) && current != 0
		if isDue := owesCheck && time.Since(checked) >= pauseBetweenChecks; current == version && !isDue {
			return digest
		}
		if shown, err := v.readableReports(ctx, of); err == nil {
			digest = httpwire.DigestOfReports(shown)
			version = current
			checked = time.Now()
			owesCheck = false
		}
		return digest
	}
}
