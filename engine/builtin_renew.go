package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// writePlugin writes the record of a module that is installed: what comes with that, over what is held by now. Where that changes nothing it is written only
// if anyway says so. It returns the record that holds, and what to wait for.
func (c *Core) writePlugin(rec catalogue.Plugin, anyway bool) (catalogue.Plugin, []waitDot, error) {
	isRenewed := false
	dot, events, err := c.decideCatalogue(rec.Key(), c.stamp(), func(held []replica.Version) ([]byte, error) {
		if before, known := catalogue.PluginOf(c.codec.Codec, held); known {
			var changed bool
			if rec, changed = before.Renewed(rec); !changed && !anyway {
				return nil, errUnchanged
			}
			isRenewed = rec.Limits != before.Limits || rec.Rewriter != before.Rewriter
		}
		return c.codec.Encode(rec), nil
	})
	switch {
	case errors.Is(err, errUnchanged):
		return rec, nil, nil
	case err != nil:
		return rec, nil, fmt.Errorf("write the record of the module: %w", err)
	}
	c.report(events...)
	if isRenewed {
		c.reportRenewed(rec)
	}
	return rec, []waitDot{{p: c.store.catalogue, dot: dot}}, nil
}

// reportRenewed reports in which tables the handler is another from now on: limits belong to a module, and the one that judges them has new ones.
func (c *Core) reportRenewed(p catalogue.Plugin) {
	for _, t := range c.store.sortedTables() {
		if h, ok := c.store.handler(t); ok && h.Runs(p) && !h.Disabled {
			c.report(Event{Kind: EventHandlerActive, Table: t.name})
		}
	}
}

// installed describes a module that was written, and loads it if a table uses it: the first conflict does not wait for that.
func (e *Engine) installed(ctx context.Context, p catalogue.Plugin, err error) (PluginInfo, error) {
	out := e.core.pluginInfo(p)
	if err != nil || len(out.Tables)+len(out.Shadows) == 0 {
		return out, err
	}
	if err := e.prepareHandlers(ctx); err != nil {
		return out, errors.Join(errors.New("installed, but this node cannot run it now"), err)
	}
	return out, nil
}
