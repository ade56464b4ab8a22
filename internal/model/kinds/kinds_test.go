package kinds_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// examples returns options that select each kind, by its name.
func examples() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{
		"eventual":     {},
		"local":        {Local: true},
		"owned":        {Owned: "15s"},
		"content":      {Copies: 2},
		"redis":        {Type: kv.Redis},
		"strong":       {Consistency: kv.Strong},
		"strong-redis": {Consistency: kv.Strong, Type: kv.Redis},
		"bag":          {Consistency: kv.Strong, Type: kv.Bag},
		"sharded":      {Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: 4}},
	}
}

func TestOptionsSelectEveryKind(t *testing.T) {
	t.Parallel()
	require.Len(t, kinds.All(), len(examples()))
	for _, k := range kinds.All() {
		o, ok := examples()[k.String()]
		require.True(t, ok, k)
		require.Equal(t, k, kinds.Of(o))
		require.Equal(t, k.Base() == kinds.Strong, kinds.Has(o, kinds.Linearizable), k)
		require.NotEmpty(t, k.Summary(), k)
		require.Positive(t, k.BackupFormat(), k)
	}
}

func TestTableOfTwoKindsHasTheTraitsOfBoth(t *testing.T) {
	t.Parallel()
	shardedBag := kv.TableOptions{Consistency: kv.Strong, Type: kv.Bag, Shards: kv.ShardPolicy{Max: 4}}
	require.Equal(t, kinds.Sharded, kinds.Of(shardedBag))
	require.Equal(t, kinds.Linearizable|kinds.NoHandler|kinds.Forwarded|kinds.KeyRanges|kinds.ManyValues, kinds.TraitsOf(&shardedBag))

	merged, err := kinds.AlterEventual(kv.TableOptions{Type: kv.Redis, Copies: 2}, kv.TableOptions{Copies: 3}, "t")
	require.NoError(t, err)
	require.Equal(t, 3, merged.Copies)
	require.True(t, kinds.Has(merged, kinds.References))
	require.True(t, kinds.Has(merged, kinds.TypedValues))
}

func TestQuestionsThatRequestsAskDoNotAllocate(t *testing.T) {
	o := examples()["sharded"]
	require.Zero(t, testing.AllocsPerRun(10, func() {
		if !kinds.Has(o, kinds.Forwarded) || kinds.Of(o).Refuse(kinds.Incr, "t") != nil {
			t.Fail()
		}
	}))
}

func TestRefusalNamesTheTableAndGivesAdvice(t *testing.T) {
	t.Parallel()
	err := kinds.Content.Refuse(kinds.Incr, "100%")
	require.ErrorIs(t, err, kv.ErrUnsupported)
	require.ErrorContains(t, err, "100% is a content table: a counter needs a table without --copies")
	require.ErrorIs(t, kinds.Content.Refuse(kinds.Remove, "t"), kv.ErrUnsupported, "like every eventual table")
	require.NoError(t, kinds.Sharded.Refuse(kinds.Shards, "t"))
}

func TestEveryFieldOfTheOptionsIsDeclared(t *testing.T) {
	t.Parallel()
	fields := reflect.TypeFor[kv.TableOptions]()
	require.Len(t, kinds.Options(), fields.NumField())
	for field := range fields.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		option := kinds.Named(name)
		require.Equal(t, field.Tag.Get("cbor") != "-", option.IsStored(), name)
		if option.Form == kinds.Compound {
			continue
		}
		var o kv.TableOptions
		value := map[kinds.Form]string{kinds.Text: "7", kinds.Number: "7", kinds.Boolean: "true"}[option.Form]
		option.Set(&o, value)
		require.False(t, reflect.ValueOf(o).FieldByIndex(field.Index).IsZero(), name)
		require.Equal(t, value, option.Get(o), name)
		require.Equal(t, option.IsStored(), strings.Contains(o.String(), name+"="+value), "String shows %s if it is stored", name)
		require.NotEmpty(t, option.Usage, name)
	}
}

func TestKindRefusesTheOptionsThatItDoesNotAllow(t *testing.T) {
	t.Parallel()
	// Two valid values of each option, of which a kind without a choice accepts at most one.
	values := map[string][]string{
		"ack": {"one", "quorum"}, "unresolved": {"keep", "lww"}, "deletes": {"hidden", "visible"}, "handler": {"a", "b"},
		"sync": {"always", "never"}, "order": {"any", "home"}, "ttl": {"none", "1h"}, "evict": {"none", "lru"},
		"scope": {"cluster", "site"}, "watch_previous": {"false", "true"},
	}
	for _, k := range kinds.All() {
		for name, pair := range values {
			acceptsBoth := true
			for _, value := range pair {
				o := examples()[k.String()]
				kinds.Named(name).Set(&o, value)
				_, err := kinds.NormalizeEventual(o, "t")
				if k.Base() == kinds.Strong {
					err = kinds.CheckStrong(o)
				}
				acceptsBoth = acceptsBoth && err == nil
			}
			require.Equal(t, acceptsBoth, k.Allows(name), "%s in a table of kind %s", name, k)
		}
	}
}

func TestDifferencesIncludeAnOptionThatOnlyOneSideHas(t *testing.T) {
	t.Parallel()
	with, without := kv.TableOptions{Ack: kv.AckOne, WatchPrevious: true}, kv.TableOptions{Ack: kv.AckAll}
	require.Equal(t, "ack=all, not one; watch_previous=false, not true", kinds.DescribeDifferences(without, with))
	require.Equal(t, "ack=one, not all; watch_previous=true, not false", kinds.DescribeDifferences(with, without))
}

func TestDifferencesSpellTheStorageAsItsFlagDoes(t *testing.T) {
	t.Parallel()
	require.Equal(t, "storage=memory, not disk", kinds.DescribeDifferences(kv.TableOptions{}, kv.TableOptions{Storage: kv.OnDisk}))
}
