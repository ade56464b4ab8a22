package engine_test

import (
	"cmp"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// loseWrite stores a write only at a new member, which then loses its disk. It returns what a client has read there.
// The member's actor is then finalized, and with isRetired also retired.
func loseWrite(t *testing.T, c *enginetest.Cluster, s *shop, w push.Write, isRetired bool) kv.Entry {
	t.Helper()
	read := loseWrites(t, c, w.Key, isRetired, func(d *enginetest.Node) { require.Equal(t, push.Later, s.pushes(d, w).Outcome) })
	require.Equal(t, w.Value, read.Value)
	return read
}

// loseWrites is loseWrite for any writes of a key.
func loseWrites(t *testing.T, c *enginetest.Cluster, key string, isRetired bool, write func(*enginetest.Node)) kv.Entry {
	t.Helper()
	d := c.Start("d", expectThree, new(enginetest.Disk).Use)
	awaitAllReady(c)
	if !isRetired {
		put(t, d, "carts", "keeps the actor", "{}")
	}
	c.Pass(5 * time.Second)
	c.Net().Cut([]string{"d"}, []string{"a", "b", "c"})
	write(d)
	read := get(t, d, key)
	c.Crash("d")
	c.Net().Heal()
	c.Start("d", expectThree, new(enginetest.Disk).Use)
	awaitAllReady(c)
	c.Pass(2 * time.Minute)
	return read
}

func TestLostWriteIsAppliedBeforeTheEditOfItsReader(t *testing.T) {
	testsize.SkipUnderRace(t)
	variants := []struct{ isRetired, isSave bool }{{true, false}, {false, true}, {false, false}, {true, true}}
	for _, tc := range []struct {
		name, handler, before, lost, edited string
		isDeleted, hidesDeletes             bool
		// want is the result, unless that is the edited value.
		want string
	}{
		{name: "creation", handler: "sum", lost: "100", edited: "99"},
		{name: "sale", handler: "sum", before: "10", lost: "9", edited: "7"},
		{name: "sale of a deleted key", handler: "sum", before: "10", lost: "9", edited: "7", isDeleted: true, want: "-3"},
		{name: "sale after a hidden delete", handler: "sum", before: "10", lost: "9", edited: "7", isDeleted: true, hidesDeletes: true},
		{name: "change that is taken back", handler: "fields", before: `{"n":1}`, lost: `{"n":2}`, edited: `{"n":1}`},
	} {
		for _, how := range variants[:testsize.Pick(2, 4)] {
			t.Run(fmt.Sprintf("%s %+v", tc.name, how), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, _ := bootstrapStock(t)
					a, before := c.Node("a"), kv.Entry{Key: "doc"}
					activateAs(t, a, tc.handler, tc.handler)
					if tc.hidesDeletes {
						alterCarts(t, a, kv.TableOptions{Deletes: kv.HiddenDeletes})
					}
					if tc.before != "" {
						put(t, a, "carts", "doc", tc.before)
						before = get(t, a, "doc")
					}
					writer, reader := openShop(t, a), openShop(t, a)
					reader.id = push.DeviceID{2}
					lost := writer.adds(before, 0)
					lost.Value = []byte(tc.lost)
					read := loseWrite(t, c, writer, lost, how.isRetired)
					if tc.isDeleted {
						deleteCart(t, a, "doc")
					}

					if how.isSave {
						_, err := kv.Save(t.Context(), a, "carts", read, []byte(tc.edited))
						require.NoError(t, err)
					} else {
						edit := reader.adds(read, 0)
						edit.Value = []byte(tc.edited)
						reader.delivers(a, edit)
					}
					c.Pass(10 * time.Second)
					writer.delivers(c.Node("b"), asRepeated(lost))
					c.Converge()
					everywhere(t, c, "doc", cmp.Or(tc.want, tc.edited))
				})
			})
		}
	}
}

func TestEditWithoutAContextStaysBehindTheEditOfALostWrite(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, _ := bootstrapStock(t)
		a := c.Node("a")
		writer, reader := openShop(t, a), openShop(t, a)
		reader.id = push.DeviceID{2}
		lost := writer.creates("new", 100)
		shown := reader.delivers(a, reader.adds(loseWrite(t, c, writer, lost, true), -1))
		shown = reader.delivers(a, reader.adds(shown, -2))
		shown.Context = ""
		reader.delivers(a, reader.adds(shown, -4))
		c.Converge()
		everywhere(t, c, "new", "93")
		writer.delivers(a, asRepeated(lost))
		c.Converge()
		everywhere(t, c, "new", "93")
	})
}
