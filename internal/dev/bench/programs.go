package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// programs are the paths of the servers, and of the folder with the shop's plugins.
type programs struct{ KVNode, Redis, Etcd, NATS, CouchDB, Shops string }

// prepare builds the programs that the trials need and no flag names, and returns their versions.
// One that is missing is reported here, and fails its own trials later.
func (p *programs) prepare(ctx context.Context, trials []trial, dir string, talk io.Writer) (versions []string) {
	needs := func(name string) bool {
		return slices.ContainsFunc(trials, func(t trial) bool { return strings.HasPrefix(t.System, name) && !t.serverless })
	}
	firstLine := func(program string, args ...string) string {
		return firstLineOf(exec.CommandContext(ctx, program, args...), talk)
	}
	if needs("kvnode") {
		if p.KVNode == "" {
			_, _ = fmt.Fprintln(talk, "building kvnode")
			p.KVNode = filepath.Join(dir, "kvnode")
			firstLine("go", "build", "-C", "../../..", "-ldflags=-w", "-o", p.KVNode, "./cmd/kvnode")
		}
		versions = append(versions, firstLine(p.KVNode, "version"))
	}
	p.prepareShops(ctx, trials, dir, talk)
	if needs(redisSystem) {
		version, _, _ := strings.Cut(firstLine(p.Redis, "--version"), " sha=")
		versions = append(versions, version)
	}
	if needs(etcdSystem) {
		if p.Etcd == "" {
			_, _ = fmt.Fprintln(talk, "building etcd, which takes a minute or two the first time")
			p.Etcd = firstLine("go", "tool", "-n", "go.etcd.io/etcd/server/v3")
		}
		versions = append(versions, firstLine(p.Etcd, "--version"))
	}
	if needs(natsSystem) {
		if p.NATS == "" {
			p.NATS = firstLine("go", "tool", "-n", "github.com/nats-io/nats-server/v2")
		}
		versions = append(versions, firstLine(p.NATS, "--version"))
	}
	if needs(automergeSystem) || needs(yjsSystem) {
		versions = append(append(versions, "Node.js "+firstLine("node", "--version")), prepareCRDTs(ctx, talk)...)
	}
	if needs(couchSystem) {
		versions = append(versions, couchVersion(p.CouchDB))
	}
	if needs(gitSystem) {
		versions = append(versions, firstLine("git", "--version"))
	}
	return versions
}

func (p *programs) prepareShops(ctx context.Context, trials []trial, dir string, talk io.Writer) {
	var languages []string
	for _, system := range shopSystems()[1:] {
		if slices.ContainsFunc(trials, func(t trial) bool { return t.System == system }) {
			languages = append(languages, strings.TrimPrefix(system, "kvnode-"))
		}
	}
	if p.Shops != "" || len(languages) == 0 {
		return
	}
	_, _ = fmt.Fprintln(talk, "building the shop's plugins")
	p.Shops = dir
	cmd := exec.CommandContext(ctx, "../scripts/orders/build-shops.sh", append([]string{dir}, languages...)...)
	kvnode, _ := filepath.Abs(p.KVNode) // without it, the script builds one
	cmd.Env = append(cmd.Environ(), "KVNODE="+kvnode)
	firstLineOf(cmd, talk)
}

// firstLineOf runs a command and returns the first line of its output. Errors go to talk.
func firstLineOf(cmd *exec.Cmd, talk io.Writer) string {
	cmd.Stderr = talk
	out, err := cmd.Output()
	if err != nil {
		_, _ = fmt.Fprintf(talk, "%s: %v\n", cmd, err)
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return line
}
