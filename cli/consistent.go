package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
)

// withReadFlags adds the flags that say how a consistent table is read.
func withReadFlags(flags ...cli.Flag) []cli.Flag {
	return append(flags,
		&cli.StringFlag{Name: "read", Usage: "`HOW` a consistent table is read: majority, or local for the node's copy as it is", DefaultText: "majority"},
		&cli.Uint64Flag{Name: "at-least", Usage: "wait for this `VERSION` of the consistent tables", DefaultText: "any"},
	)
}

const idempotencyKeyName = "idempotency-key"

func idempotencyKeyFlag() cli.Flag {
	return &cli.StringFlag{Name: idempotencyKeyName, Usage: "`NAME` under which a write to consistent tables is applied once, however often it is sent within an hour"}
}

// withTerms returns the command's context, with the terms that its flags name.
func (sh *shell) withTerms(c *cli.Context) (context.Context, error) {
	read := c.String("read")
	if c.IsSet("read") && read != "majority" && read != "local" {
		return nil, usagef("--read is majority or local, not %s", quoted(read))
	}
	terms := kv.CallOptions{Local: read == "local", AtLeast: c.Uint64("at-least"), IdempotencyKey: c.String(idempotencyKeyName)}
	if c.IsSet(idempotencyKeyName) && (strings.TrimSpace(terms.IdempotencyKey) == "" || !isPlain(terms.IdempotencyKey)) {
		return nil, usagef("--idempotency-key is empty or has control characters: give a name that no other write has")
	}
	if terms.Local {
		terms.Report = sh.noteStaleness
	}
	return kv.WithCallOptions(c.Context, terms), nil
}

// warnIfKeyIgnored does a write, and warns if it had an idempotency key and no consistent table has answered.
func (sh *shell) warnIfKeyIgnored(ctx context.Context, write func(context.Context) error) error {
	terms := kv.CallOptionsOf(ctx)
	if terms.IdempotencyKey == "" {
		return write(ctx)
	}
	isHonored := false
	terms.Report = func(kv.VersionInfo) { isHonored = true }
	err := write(kv.WithCallOptions(ctx, terms))
	if err == nil && !isHonored {
		sh.notef("kvnode: warning: only consistent tables heed --%s: this write is applied each time that it is sent", idempotencyKeyName)
	}
	return err
}

func (sh *shell) noteStaleness(b kv.VersionInfo) {
	if b.Staleness == kv.Forever {
		sh.notef("version %d, of unknown age: the node has reached no leader since it started", b.Version)
		return
	}
	sh.notef("version %d, up to date %v ago", b.Version, b.Staleness.Round(time.Millisecond))
}

func fillStrongTable(w *tableWriter, t kv.TableInfo) {
	w.row("consistency", t.Options.Consistency)
	w.row("voters", cell(strings.Join(t.Voters, ", ")))
	w.row("ack", t.Options.Ack)
	w.row("storage", storageOf(t.Options))
	w.row("ttl", cmp.Or(t.Options.TTL, kv.NoTTL))
	w.row("keys", t.Keys)
	w.row("bytes", t.Bytes)
}

// describeReplica is empty for a node without consistent tables.
func describeReplica(c *kv.ReplicaStatus) string {
	switch {
	case c == nil:
		return ""
	case c.Problem != "":
		return fmt.Sprintf("version %d; %s", c.Version, c.Problem)
	}
	return fmt.Sprintf("version %d, led by %s", c.Version, c.Leader)
}

// warnDurability says what a consistent table hangs on.
func (sh *shell) warnDurability(t kv.TableInfo) {
	if len(t.Voters) == 1 && t.Options.Storage == kv.InMemory {
		sh.notef("kvnode: warning: the table ends with the node's process: start the node with --data to keep it")
	} else {
		sh.warnFewVoters(t.Voters)
	}
}
