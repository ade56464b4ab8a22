package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/kvnode/kvnode/kv"
)

// etcdCluster grows from member 0, which so stays the leader: no write is forwarded.
type etcdCluster struct {
	site    *site
	peers   []string // name=URL
	clients []*etcd.Client
	// embedded calls member 0 without a network, if that is in this process.
	embedded *etcd.Client
	reading  []etcd.OpOption
}

func (c *etcdCluster) grow(ctx context.Context) error {
	addr, peer, err := c.site.ports.reservePair()
	if err != nil {
		return err
	}
	peerURL := "http://" + peer
	if len(c.clients) == 0 {
		return c.start(ctx, addr, peerURL, "new")
	}
	// A learner does not count for the majority, so the leader keeps its own while that catches up.
	added, err := c.clients[0].MemberAddAsLearner(ctx, []string{peerURL})
	if err != nil {
		return err
	}
	// The new member asks any of the others who belongs, so each must have applied the change.
	for _, client := range c.clients {
		if _, err := client.MemberList(ctx); err != nil {
			return err
		}
	}
	if err := c.start(ctx, addr, peerURL, "existing"); err != nil {
		return err
	}
	return c.promote(ctx, added.Member.ID)
}

func (c *etcdCluster) start(ctx context.Context, addr, peerURL, state string) error {
	name := fmt.Sprint("n", len(c.peers))
	c.peers = append(c.peers, name+"="+peerURL)
	err := c.serve(ctx, addr,
		"--name", name, "--data-dir", filepath.Join(c.site.dir, name), "--log-level", "error",
		"--listen-client-urls", "http://"+addr, "--advertise-client-urls", "http://"+addr,
		"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL,
		"--initial-cluster", strings.Join(c.peers, ","), "--initial-cluster-state", state, "--strict-reconfig-check=false",
		"--max-txn-ops", strconv.Itoa(fillBatch), "--quota-backend-bytes", strconv.Itoa(8<<30))
	if err != nil {
		return err
	}
	client, err := etcd.New(etcd.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	c.clients = append(c.clients, client)
	return c.site.await(ctx, func() error {
		_, err := client.Status(ctx, addr)
		return err
	})
}

func (c *etcdCluster) serve(ctx context.Context, addr string, args ...string) (err error) {
	if inProcess(c.site.System) && c.embedded == nil {
		c.embedded, err = embedEtcd(ctx, args)
		return err
	}
	return c.site.serve(ctx, addr, c.site.Programs.Etcd, args...)
}

// at returns the shortest way to a member.
func (c *etcdCluster) at(member int) *etcd.Client {
	if member == 0 && c.embedded != nil {
		return c.embedded
	}
	return c.clients[member]
}

func (c *etcdCluster) promote(ctx context.Context, id uint64) error {
	err := c.site.await(ctx, func() error {
		_, err := c.clients[0].MemberPromote(ctx, id)
		return err
	})
	if err != nil {
		return err
	}
	return c.site.await(ctx, func() error {
		if _, err := c.clients[len(c.clients)-1].Get(ctx, keyOf(0)); err != nil {
			return err
		}
		status, err := c.clients[0].Status(ctx, c.clients[0].Endpoints()[0])
		if err == nil && status.Leader != status.Header.MemberId {
			return errors.New("member 0 is not the leader")
		}
		return err
	})
}

// put waits until a majority has the write on disk: etcd has no other level.
func (c *etcdCluster) put(ctx context.Context, key string, value []byte, _ kv.AckLevel) error {
	_, err := c.at(0).Put(ctx, key, string(value))
	return err
}

func (c *etcdCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	answer, err := c.at(member).Get(ctx, key, c.reading...)
	if err != nil {
		return nil, err
	}
	if len(answer.Kvs) == 0 {
		return nil, kv.ErrNotFound
	}
	return answer.Kvs[0].Value, nil
}

func (c *etcdCluster) fill(ctx context.Context, batch []kv.KV) error {
	puts := make([]etcd.Op, len(batch))
	for i, e := range batch {
		puts[i] = etcd.OpPut(e.Key, string(e.Value))
	}
	_, err := c.clients[0].Txn(ctx).Then(puts...).Commit()
	return err
}

func (c *etcdCluster) count(ctx context.Context, member int) (int, error) {
	answer, err := c.clients[member].Get(ctx, "", etcd.WithPrefix(), etcd.WithCountOnly(), etcd.WithSerializable())
	if err != nil {
		return 0, err
	}
	return int(answer.Count), nil
}

// install has nothing to do, because the client does the adding.
func (*etcdCluster) install(context.Context) error { return nil }

// increment is a compare-and-swap loop with the fewest round trips: the first read is local, and a
// failed swap returns the current value.
func (c *etcdCluster) increment(ctx context.Context, member int, key string) (int64, error) {
	read, err := c.at(member).Get(ctx, key, etcd.WithSerializable())
	if err != nil {
		return 0, err
	}
	for found := read.Kvs; ; {
		var old, revision int64
		if len(found) > 0 {
			revision = found[0].ModRevision
			if old, err = strconv.ParseInt(string(found[0].Value), 10, 64); err != nil {
				return 0, err
			}
		}
		swap, err := c.at(member).Txn(ctx).If(etcd.Compare(etcd.ModRevision(key), "=", revision)).
			Then(etcd.OpPut(key, strconv.FormatInt(old+1, 10))).Else(etcd.OpGet(key)).Commit()
		if err != nil {
			return 0, err
		}
		if swap.Succeeded {
			return old + 1, nil
		}
		found = swap.Responses[0].GetResponseRange().GetKvs()
	}
}
