package torture

// With formoptions.Options.Orders, the documents of the forms are a shop's orders, and its plugin merges them.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
	"github.com/kvnode/kvnode/kv"
)

const shopPlugin = "shop"

// activateShop installs the plugin, and waits until every node has it. A node that was cut off before then could not merge.
func (w *formWorkload) activateShop(ctx context.Context) error {
	api := w.run.cluster.nodes[0].api()
	if _, err := api.InstallPlugin(ctx, shopPlugin, w.options.Plugin, kv.Limits{}); err != nil {
		return fmt.Errorf("install the shop's plugin: %w", err)
	}
	if _, err := api.Activate(ctx, formcheck.Table, shopPlugin); err != nil {
		return fmt.Errorf("activate the shop's plugin: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, n := range w.run.cluster.nodes {
		if !poll(ctx, func() bool { return n.hasActiveShop(ctx) }) {
			return fmt.Errorf("%w: node %s does not get the shop's plugin", ErrCluster, n.name)
		}
	}
	return nil
}

func (n *node) hasActiveShop(ctx context.Context) bool {
	modules, err := n.api().Plugin(ctx, shopPlugin)
	return err == nil && slices.ContainsFunc(modules, func(m kv.PluginInfo) bool {
		return m.Here && slices.Contains(m.Tables, formcheck.Table)
	})
}

// checkSavedOrder reads an order where it has just been saved. The answer of the save has only the saved value, so it
// takes a read to see what a node, device or browser has merged by itself. The form does not show that read.
func (w *formWorkload) checkSavedOrder(ctx context.Context, f form, saved string, isOffline bool) error {
	read, err := f.client.call(ctx, editcheck.Edit{Action: editcheck.Read, Key: f.key})
	if err != nil {
		return err
	}
	if read.State == kv.Unavailable {
		// After a network split, a node may still be fetching an edit. The read says so, and has a sibling instead of a merge.
		w.counts["reads after a save that were unavailable"]++
		return nil
	}
	if isOffline && read.Value != saved {
		w.counts["offline saves merged by "+f.client.kind]++
	}
	w.fail(w.history.CheckRead(f.key, read.Value))
	return nil
}

// reopenOrders resets the status of all orders, since a shipped order has no further conflicts about it.
// It must follow a checkpoint, and ends with one. The people's forms stay open.
func (w *formWorkload) reopenOrders(ctx context.Context) error {
	w.run.setActivity("reopen the orders")
	for i, key := range w.keys {
		c := w.clients[i%w.run.o.Nodes]
		f := form{client: c, key: key, number: formsPerDocument} // which nobody else uses
		delete(w.shown, f)
		w.awaitSaveGap(ctx, key)
		err := w.saveForm(ctx, f, false, func(shown string, by formcheck.Author) (string, error) {
			return w.history.Reopen(key, shown, by)
		})
		if err != nil {
			return err
		}
	}
	return w.checkpoint(ctx)
}
