package main

import (
	"context"
	"flag"
	"fmt"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// embedEtcd starts an etcd member inside this process. args are the flags that a separate etcd
// process would get. The returned client calls that member's functions directly, without gRPC.
func embedEtcd(ctx context.Context, args []string) (*etcd.Client, error) {
	cfg, err := etcdConfig(args)
	if err != nil {
		return nil, fmt.Errorf("configure etcd: %w", err)
	}
	member, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, err
	}
	select {
	case <-member.Server.ReadyNotify():
		return v3client.New(member.Server), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func etcdConfig(args []string) (*embed.Config, error) {
	cfg, set := embed.NewConfig(), flag.NewFlagSet("etcd", flag.ContinueOnError)
	cfg.AddFlags(set)
	set.StringVar(&cfg.ClusterState, "initial-cluster-state", "", "")
	err := set.Parse(args)
	cfg.ListenPeerUrls = flags.UniqueURLsFromFlag(set, "listen-peer-urls")
	cfg.AdvertisePeerUrls = flags.UniqueURLsFromFlag(set, "initial-advertise-peer-urls")
	cfg.ListenClientUrls = flags.UniqueURLsFromFlag(set, "listen-client-urls")
	cfg.AdvertiseClientUrls = flags.UniqueURLsFromFlag(set, "advertise-client-urls")
	return cfg, err
}
