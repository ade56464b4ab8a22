package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	hubName              = "hub"
	stockTable, stockKey = "stock", "tea"
	stockRules           = `{"/n":"sum"}`
)

// offlineDemo is the state of 'kvnode demo --offline'. The hub runs in this process.
type offlineDemo struct {
	*demo
	// dir has the data directories, and links the shops' connections to the hub.
	dir   string
	links *bus.Links
	shops []*shop
	// stock is the sum of all acknowledged changes.
	stock int
}

// shop is a device. It is a separate process, so that it can be killed.
type shop struct {
	name    string
	process *child.Process // nil while it is down
	client  *rest.Client
}

// keyEditor is the hub, or the client of a shop.
type keyEditor interface {
	Get(ctx context.Context, table, key string) (kv.Entry, error)
	Modify(ctx context.Context, table, key string, fn kv.UpdateFunc, opts ...kv.WriteOption) (kv.Written, error)
}

// stockValue is the JSON document of an article.
type stockValue struct {
	N int `json:"n"`
}

// runOfflineDemo shows two shops that sell the same article without a network.
func runOfflineDemo(ctx context.Context, out io.Writer) (err error) {
	d := &offlineDemo{demo: &demo{narrator: newNarrator(out)}, links: bus.NewLinks(), shops: []*shop{{name: "north"}, {name: "south"}}}
	defer d.links.Close()
	d.title("kvnode: shops sell without a network, and the stock stays exact")
	if d.dir, err = os.MkdirTemp("", "kvnode-demo-"); err != nil {
		return fmt.Errorf("create a directory for the data: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(d.dir)) }()
	d.lab, err = kvnode.OpenLab(ctx, []string{hubName}, func(c *kvnode.Config) { c.DataDir = filepath.Join(d.dir, hubName) })
	if err != nil {
		return fmt.Errorf("start the hub: %w", err)
	}
	defer func() {
		for _, s := range d.shops {
			s.kill()
		}
		err = errors.Join(err, d.lab.Close(context.WithoutCancel(ctx)))
	}()
	return d.runSteps(ctx, d.openShops, d.sellOffline, d.killShop, d.reconnect)
}

func (d *offlineDemo) openShops(ctx context.Context) error {
	d.step("1", "A hub, and two shops that keep a copy of the stock on disk")
	hub := d.lab.Node(hubName)
	options := kvnode.TableOptions{Storage: kvnode.OnDisk, Handler: "json-merge", HandlerConfig: new(stockRules)}
	if _, err := hub.CreateTable(ctx, stockTable, options); err != nil {
		return fmt.Errorf("create table %s: %w", stockTable, err)
	}
	d.printf("  %s %s --storage disk --handler json-merge --handler-config '%s'", d.dim("table create"), d.bold(stockTable), stockRules)
	if err := d.change(ctx, hub, "head office stocks", 20); err != nil {
		return err
	}
	d.links.Attach(hubName, hub.HTTPAddr())
	for _, s := range d.shops {
		if err := d.startShop(ctx, s); err != nil {
			return err
		}
		if err := d.checkStock(ctx, s.client, s.name, d.stock, false); err != nil {
			return err
		}
	}
	return nil
}

func (d *offlineDemo) sellOffline(ctx context.Context) error {
	d.step("2", "The shops lose the network and sell the same tea, while head office restocks it")
	north, south, before := d.shops[0], d.shops[1], d.stock
	d.links.Cut([]string{hubName}, []string{north.name, south.name})
	if err := errors.Join(d.change(ctx, north.client, "north sells", -3), d.change(ctx, south.client, "south sells", -5),
		d.change(ctx, d.lab.Node(hubName), "head office adds", 100)); err != nil {
		return err
	}
	return errors.Join(d.checkStock(ctx, north.client, north.name, before-3, true), d.checkStock(ctx, south.client, south.name, before-5, true),
		d.checkStock(ctx, d.lab.Node(hubName), "the hub", before+100, false))
}

func (d *offlineDemo) killShop(ctx context.Context) error {
	d.step("3", "North is killed, and starts again without a network")
	north := d.shops[0]
	before, _, err := readStock(ctx, north.client)
	if err != nil {
		return err
	}
	north.kill()
	if err := d.startShop(ctx, north); err != nil {
		return err
	}
	if err := d.checkStock(ctx, north.client, north.name, before, true); err != nil {
		return err
	}
	return d.change(ctx, north.client, "north sells", -2)
}

func (d *offlineDemo) reconnect(ctx context.Context) error {
	d.step("4", "The network returns; every sale counts once")
	d.links.Heal()
	for _, s := range d.shops {
		if err := s.client.AwaitPending(ctx); err != nil {
			return fmt.Errorf("deliver the writes of %s: %w", s.name, err)
		}
		d.confirm("%s has delivered its pending writes", s.name)
	}
	for _, s := range d.shops {
		if err := s.client.AwaitPending(ctx); err != nil { // for the other shop's writes
			return fmt.Errorf("update the copy of %s: %w", s.name, err)
		}
		if err := d.checkStock(ctx, s.client, s.name, d.stock, false); err != nil {
			return err
		}
	}
	return d.checkStock(ctx, d.lab.Node(hubName), "the hub", d.stock, false)
}

// startShop starts a shop on its directory, and waits until it is ready.
func (d *offlineDemo) startShop(ctx context.Context, s *shop) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	hub, err := d.links.Via(s.name, hubName)
	if err != nil {
		return fmt.Errorf("connect %s to the hub: %w", s.name, err)
	}
	args := []string{"--name", s.name, "--follow", hub, "--data", filepath.Join(d.dir, s.name), "--http", "127.0.0.1:0"}
	if s.process, err = child.Start(ctx, program, args, func(string) {}); err != nil {
		return fmt.Errorf("start %s: %w", s.name, err)
	}
	if s.client, err = rest.NewClient(s.process.HTTP); err != nil {
		return fmt.Errorf("connect to %s: %w", s.name, err)
	}
	d.printf("  %s --name %s --follow hub --data %s", d.dim("kvnode start"), s.name, s.name)
	return poll(ctx, func() (bool, error) {
		status, err := s.client.Status(ctx)
		return status.Ready, err
	})
}

func (s *shop) kill() {
	if s.client != nil {
		s.client.Close()
	}
	if s.process != nil {
		s.process.Kill()
	}
	s.client, s.process = nil, nil
}

// change adds to the stock by reading and writing the whole document, as an application would.
func (d *offlineDemo) change(ctx context.Context, at keyEditor, who string, by int) error {
	type packets struct {
		N int `json:"n"`
	}
	_, err := at.Modify(ctx, stockTable, stockKey, kv.EditJSON(func(stock *packets) error {
		stock.N += by
		return nil
	}))
	if err != nil {
		return fmt.Errorf("%s %s: %w", who, stockKey, err)
	}
	d.stock += by
	d.printf("  %s %s", who, d.bold(fmt.Sprint(max(by, -by), " packets")))
	return nil
}

// checkStock checks what a node or shop shows, and whether that is a pending write.
func (d *offlineDemo) checkStock(ctx context.Context, at keyEditor, name string, want int, wantsPending bool) error {
	n, isPending, err := readStock(ctx, at)
	if err != nil {
		return fmt.Errorf("at %s: %w", name, err)
	}
	note := ""
	if wantsPending {
		note = ", as a pending write"
	}
	return d.check(n == want && isPending == wantsPending, "%s shows %d packets%s", name, want, note)
}

func readStock(ctx context.Context, at keyEditor) (n int, isPending bool, _ error) {
	var e kv.Entry
	err := poll(ctx, func() (_ bool, err error) {
		e, err = at.Get(ctx, stockTable, stockKey)
		return e.State != kv.Unavailable, err // while the hub compiles the handler
	})
	if err != nil {
		return 0, false, fmt.Errorf("read the stock: %w", err)
	}
	n, err = stockOf(e)
	return n, e.Pending, err
}

func stockOf(e kv.Entry) (int, error) {
	var v stockValue
	if !e.Exists() {
		return 0, nil
	}
	if err := json.Unmarshal(e.Value, &v); err != nil {
		return 0, fmt.Errorf("parse the stock: %w", err)
	}
	return v.N, nil
}
