package node

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/node/security"
)

// A node that connects to the route port gets all data, and logs in nowhere. So with users, routes need a secret or
// certificates, also on loopback, where every account of the machine reaches them.
//
// A node that is alone makes a secret, and keeps it in its data directory, from where the operator can give it to further
// nodes. A member of a cluster must not: the others lack that secret, so a rolling upgrade would split the cluster.
// A member that was in memory, or has lost its disk, remembers nobody. But the others keep dialling it, so it listens first.

// callerWait is the longest that it listens. A member dials once a second.
const callerWait = 3 * time.Second

var errNoRouteSecret = errors.New("this node has users, so its routes need a secret, or any account that reaches them could join and read everything: " +
	"give all nodes the same --cluster-secret-file (Config.ClusterSecretFile). If the cluster is running without one, " +
	"add it by a reload, as 'Change a running cluster' in docs/operations/routes.md shows; version 0.4.0 can do that before you upgrade")

// protectRoutes gives the routes the node's own secret if they need it, and makes one if it may. state is what the
// data directory had.
func (n *Node) protectRoutes(ctx context.Context, state *engine.CarriedState) error {
	needsSecret := n.credentials.Users != nil && n.cfg.Bus.URL == ""
	if needsSecret && !n.withOwnSecret(n.cfg.Files).ProtectsRoutes() {
		if err := n.makeSecret(ctx, state); err != nil {
			return err
		}
	}
	files := n.withOwnSecret(n.cfg.Files)
	if files == n.cfg.Files {
		return nil
	}
	routes, err := security.ReadRoutes(files, n.cfg.Logger)
	if err != nil {
		return err
	}
	n.credentials.InitRoutes(routes)
	return nil
}

func (n *Node) makeSecret(ctx context.Context, state *engine.CarriedState) error {
	known, err := n.dir.LoadMembers()
	if err != nil {
		return err
	}
	expectsOthers := len(n.cfg.Bus.Join) > 0 || n.cfg.BootstrapExpect > 1
	if expectsOthers || len(known) > 0 || len(state.Routes()) > 0 || n.isDialled(ctx) {
		return errNoRouteSecret
	}
	if err := ctx.Err(); err != nil { // it has not listened for long enough
		return err
	}
	n.cfg.Engine.ExpectPeers = false // nobody else has the secret
	secret := rand.Text() + rand.Text()
	if n.cfg.DataDir == "" {
		n.cfg.OwnSecret = secret
		n.cfg.Logger.Info("no other node can join, because this one has users and no --cluster-secret-file", "node", n.cfg.Name)
		return nil
	}
	if err := n.dir.SaveSecret(secret); err != nil {
		return err
	}
	n.cfg.Logger.Info("cluster secret created: give a copy to nodes that join, with --cluster-secret-file", "node", n.cfg.Name, "file", n.dir.SecretPath())
	return nil
}

// isDialled reports whether another node connects to the route address. A node speaks first, unlike a check of the port.
func (n *Node) isDialled(ctx context.Context) bool {
	if strings.HasSuffix(n.cfg.Bus.Route, ":0") { // nobody can know the port
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(n.cfg.Engine.ReadyWait, callerWait))
	defer cancel()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", n.cfg.Bus.Route)
	if err != nil {
		return false // the bus reports it
	}
	var readers sync.WaitGroup
	var hasSpoken atomic.Bool
	readers.Go(func() {
		<-ctx.Done()
		_ = listener.Close() // it ends the loop below
	})
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		readers.Go(func() {
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				hasSpoken.Store(true)
				cancel()
			}
		})
	}
	readers.Wait()
	return hasSpoken.Load()
}

// withOwnSecret adds the node's own secret, if it has one and the operator has given nothing else. That applies even if
// the node has no users any more, since other members may have been given the secret.
func (n *Node) withOwnSecret(files security.Files) security.Files {
	if n.cfg.Bus.URL == "" && !files.ProtectsRoutes() {
		files.ClusterSecret, files.OwnSecret = n.dir.SecretPath(), n.cfg.OwnSecret
	}
	return files
}
