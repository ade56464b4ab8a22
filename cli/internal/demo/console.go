package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"

	"github.com/kvnode/kvnode"
)

// runConsole keeps a cluster with sample data running until ctx is done, and serves its consoles.
func runConsole(ctx context.Context, out io.Writer, listener net.Listener, dir string) (err error) {
	n := newNarrator(out)
	n.printf("Starting three nodes with sample data.")
	lab, err := kvnode.OpenLab(ctx, demoNames(), func(c *kvnode.Config) {
		c.DataDir, c.RESP = filepath.Join(dir, c.Name), anyLoopbackPort
		if len(c.Join) == 0 {
			c.BootstrapExpect = 1 // the first node starts the cluster, and health would otherwise ask for its Join
		}
	})
	if err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	defer func() {
		lab.Heal() // a node that is cut off would wait to hand over its writes
		err = errors.Join(err, lab.Close(context.WithoutCancel(ctx)))
	}()
	if err := addSamples(ctx, lab); err != nil {
		return fmt.Errorf("add the sample data: %w", err)
	}

	n.printf("\nOpen %s in a browser.\n", n.bold("http://"+listener.Addr().String()+"/"))
	n.printf("For the command line: export KVNODE_ADDR=%s", lab.Node("ada").HTTPAddr())
	n.printf("For redis-cli -u: redis://%s is ada, and redis://%s is bob.", lab.Node("ada").RESPAddr(), lab.Node("bob").RESPAddr())
	n.printf("Press Ctrl-C to stop the nodes and delete their data.")
	return serve(ctx, listener, newProxy(lab))
}
