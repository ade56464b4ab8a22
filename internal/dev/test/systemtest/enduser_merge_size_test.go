package systemtest_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestNoMergeAtOneNodeExceedsTheLimitOnValues(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	for name, write := range map[string]func(kv.Entry, string) any{
		"save": func(read kv.Entry, value string) any { return errOf(d.ben.Save(ctx, "photos", read, []byte(value))) },
		"put": func(read kv.Entry, value string) any {
			return d.put(d.ben, read.Key, value, rest.WithContext(read.Context))
		},
		"push": func(read kv.Entry, value string) any { return d.push(read, push.Write{Value: []byte(value)}).Message },
	} {
		read := d.get(d.create(name, `{}`))
		must(d.anna.Save(ctx, "photos", read, []byte(d.noise("a", 600_000))))
		require.Contains(t, fmt.Sprint(write(read, d.noise("b", 600_000))), "make this edit smaller", name)
		require.Empty(t, write(read, d.noise("b", 300_000)), name)
		require.Greater(t, len(d.get(read.Key).Value), 900_000, name)
	}
}

func TestAValueThatHasMergedBeyondTheLimitStaysEditable(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{}`)
	read := d.get(key)
	for _, field := range []string{"a", "b"} { // like writes at two nodes, an operator's have no trial
		must(d.node.Save(ctx, "photos", read, []byte(d.noise(field, 600_000))))
	}
	device := openDevice(t, d.node, kvnode.ReplicaConfig{FollowToken: d.issuer.Token(t, "ben", nil), Tables: []string{"photos"}})
	for _, write := range []func(value []byte){
		func(value []byte) { must(d.ben.Save(ctx, "photos", d.get(key), value)) },
		func(value []byte) { require.NoError(t, d.put(d.ben, key, string(value))) },
		func(value []byte) { require.Empty(t, d.push(d.get(key), push.Write{Value: value}).Message) },
		func(value []byte) {
			await(t, func() bool {
				read, _ = device.Get(ctx, "photos", key)
				return bytes.Equal(read.Value, d.get(key).Value)
			})
			must(device.Save(ctx, "photos", read, value))
		},
	} {
		for _, edit := range [][2]string{{`"a":"`, `"a":"!`}, {"!", ""}} {
			value := bytes.Replace(d.get(key).Value, []byte(edit[0]), []byte(edit[1]), 1)
			write(value)
			await(t, func() bool { return bytes.Equal(value, d.get(key).Value) })
		}
	}
	require.ErrorIs(t, d.put(d.ben, key, d.noise("a", 2<<20)), kv.ErrValueTooLarge)
}
