package strongkind

import (
	"context"
	"iter"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

// memberBackend adapts a member to router.Backend. Most verbs are the member's own.
type memberBackend struct {
	*member.Member

	kind *Kind
}

var (
	_ router.ValueBackend  = (*memberBackend)(nil)
	_ router.StrongBackend = (*memberBackend)(nil)
	_ kv.ShardManager      = (*memberBackend)(nil)
)

func (k *Kind) backendOf(m *member.Member) router.FullBackend {
	b, _ := k.backend.Load().(*memberBackend)
	if b == nil || b.Member != m {
		b = &memberBackend{Member: m, kind: k}
		k.backend.Store(b)
	}
	return b
}

func (b *memberBackend) Table(ctx context.Context, table string) (kv.TableInfo, error) {
	return describe(ctx, b.Member, table)
}

func (b *memberBackend) AlterTable(ctx context.Context, table string, o kv.TableOptions) (kv.TableInfo, error) {
	if err := b.Member.AlterTable(ctx, table, o); err != nil {
		return kv.TableInfo{}, err
	}
	return describe(locally(ctx), b.Member, table)
}

func (b *memberBackend) ClearTable(ctx context.Context, table string, _ kv.WriteOptions) error {
	_, err := b.DeleteMatching(ctx, table, kv.Pattern{Key: "*"})
	return err
}

func (b *memberBackend) DropTable(ctx context.Context, table string) error {
	if e := b.kind.engineIfAllCopiesAreLost(ctx); e != nil {
		return dropLostTable(ctx, e, table)
	}
	defer b.kind.publishDirectory(ctx, b.Member)
	return b.Member.DropTable(ctx, table)
}

func (b *memberBackend) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return b.Scan(ctx, table, kv.Query{Pattern: p})
}

// Value returns the key's version as a dot without an actor.
func (b *memberBackend) Value(ctx context.Context, table, key string) ([]byte, clock.Dot, error) {
	value, version, err := b.Member.Value(ctx, table, key)
	return value, clock.Dot{Counter: uint64(version)}, err
}

// describe returns a table's description with the names of its voters.
func describe(ctx context.Context, m *member.Member, table string) (kv.TableInfo, error) {
	info, err := m.Table(ctx, table)
	if err != nil {
		return info, err
	}
	voters, err := m.Voters(ctx)
	info.Voters = voters.Names()
	return info, err
}

// locally makes reads use the local replica without a quorum check.
func locally(ctx context.Context) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
}
