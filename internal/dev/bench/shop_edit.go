package main

// A customer's edits of an order at one server, which checks each of them and syncs it to its disk.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// couchShopCheck is the shop's check. It gets no list of changes, so it compares the lines, but only of a shipped order.
const couchShopCheck = `function (after, before, user) {
  if (user.roles.indexOf("_admin") >= 0) return;
  if (after.paid !== (before ? before.paid : false)) throw {forbidden: "only staff can change the payment"};
  if (before && before.status === "shipped" && (after.status !== "shipped" || toJSON(after.lines) !== toJSON(before.lines)))
    throw {forbidden: "the order has been shipped"};
  var sum = (after.lines || []).reduce(function (n, line) { return n + line.qty * line.price; }, 0);
  if (after.total !== Math.round(100 * sum) / 100) throw {forbidden: "the total must be the sum of the lines"};
}`

// customer is the state that the rounds of an edit share.
type customer struct {
	order shopOrder
	// save sends the whole order, as an edit of the last one that was accepted.
	save func(context.Context, shopOrder) error
}

// measureEdits counts the processor time of the server and of its child processes, in which CouchDB runs its checks.
func (o shopOrder) measureEdits(ctx context.Context, s *site) (figures, error) {
	if s.customer == nil {
		if err := o.openShop(ctx, s); err != nil {
			return nil, err
		}
	}
	pids, err := withDescendants(s.pids())
	if err != nil {
		return nil, err
	}
	edits := s.keys(100)
	before, beforeErr := processorTime(pids...)
	err = s.customer.edit(ctx, edits)
	quietErr := s.awaitQuiet(ctx)
	after, afterErr := processorTime(pids...)
	return figures{serverCPU: micros(after-before) / float64(edits)}, errors.Join(beforeErr, err, quietErr, afterErr)
}

// openShop starts the server, warms it up, and makes sure that it checks.
func (o shopOrder) openShop(ctx context.Context, s *site) (err error) {
	c := &customer{order: o}
	if s.System == couchSystem {
		c.save, err = openCouchShop(ctx, s)
	} else {
		c.save, err = openKVNodeShop(ctx, s)
	}
	if err != nil {
		return err
	}
	if err := c.edit(ctx, s.keys(20)); err != nil {
		return err
	}
	s.customer = c
	if s.System == shopWithoutPlugin {
		return nil
	}
	cheaper := c.order
	cheaper.Total--
	if err := c.save(ctx, cheaper); err == nil || !strings.Contains(err.Error(), "the total must be") {
		return wrongResultf("the check has not refused a wrong total: %v", err)
	}
	return nil
}

func (c *customer) edit(ctx context.Context, times int) error {
	for i := range times {
		c.order = c.order.withOneMore(7 * i)
		if err := c.save(ctx, c.order); err != nil {
			return err
		}
	}
	return nil
}

func openKVNodeShop(ctx context.Context, s *site) (func(context.Context, shopOrder) error, error) {
	server, err := newKVNodeApp(ctx, s)
	if err != nil {
		return nil, err
	}
	a := server.(*kvnodeApp)
	if err := a.start(ctx); err != nil {
		return nil, err
	}
	if err := a.addShop(ctx); err != nil {
		return nil, err
	}
	token, signErr := a.key.Sign(devkey.Claims{Issuer: "urn:app", Audience: "kvnode", Subject: "anna", Expires: time.Now().Add(time.Hour)})
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{a.addr}, Token: token})
	var read []rest.WriteOption
	return func(ctx context.Context, o shopOrder) error {
		written, err := client.Put(ctx, table, []kv.KV{{Key: "user/anna/order", Value: o.encode()}}, read...)
		if err == nil {
			read = []rest.WriteOption{rest.WithContext(written.Contexts[0])}
		}
		return err
	}, errors.Join(signErr, err)
}

func (a *kvnodeApp) addShop(ctx context.Context) error {
	if a.site.System == shopWithoutPlugin {
		_, err := a.admin.CreateTable(ctx, table, kv.TableOptions{Documents: true, HandlerConfig: new(shopBuiltInRules)})
		return err
	}
	module, err := shopModule(a.site)
	if err != nil {
		return err
	}
	if _, err := a.admin.InstallPlugin(ctx, "shop", module, kv.Limits{}); err != nil {
		return err
	}
	_, err = a.admin.CreateTable(ctx, table, kv.TableOptions{Documents: true, Handler: "shop"})
	return err
}

func openCouchShop(ctx context.Context, s *site) (func(context.Context, shopOrder) error, error) {
	server, err := newCouchApp(ctx, s)
	if err != nil {
		return nil, err
	}
	a := server.(*couchApp)
	if err := a.start(ctx); err != nil {
		return nil, err
	}
	if err := a.addTeam(ctx, "orders"); err != nil {
		return nil, err
	}
	err = a.admin.callJSON(ctx, http.MethodPut, "/orders/_design/shop", map[string]string{"validate_doc_update": couchShopCheck}, nil)
	link := newAppLink(new(atomic.Int64))
	link.url = "http://" + a.addr
	var last couchRevision
	return func(ctx context.Context, o shopOrder) error {
		o.Rev = last.Rev
		return link.callJSON(ctx, http.MethodPut, "/orders/anna", json.RawMessage(o.encode()), &last)
	}, err
}

func withDescendants(pids []int) ([]int, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list the processes: %w", err)
	}
	children := map[int][]int{}
	for _, p := range all {
		if stat, err := p.Stat(); err == nil { // otherwise it has just exited
			children[stat.PPID] = append(children[stat.PPID], p.PID)
		}
	}
	pids = slices.Clone(pids)
	for i := 0; i < len(pids); i++ {
		pids = append(pids, children[pids[i]]...)
	}
	return pids, nil
}
