package systemtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/rest"
)

// editAndExpire returns a key that was edited before Ben's time to live ended, and its last value. On a machine that is too
// busy for that, it starts again with a longer time.
func (d *sharedDocs) editAndExpire(name string, edit func(key string)) (key, last string) {
	for ttl := time.Second; ; ttl *= 2 {
		key = d.create(name+ttl.String(), `{"n":100,"price":0}`)
		began := time.Now()
		require.NoError(d.t, d.put(d.ben, key, `{"n":101,"price":0}`, rest.WithTTL(ttl)))
		edit(key)
		if last = string(d.get(key).Value); time.Since(began) < ttl {
			// Until the expiry has its entry, the trash may list an earlier delete that has lost.
			await(d.t, func() bool { return d.awaitTrash(key)[0].User == "app:ben" }, key)
			return key, last
		}
	}
}

func (d *sharedDocs) undoLastDelete(key string) {
	require.NoError(d.t, errOf(d.anna.Undo(d.t.Context(), "photos", key, d.awaitTrash(key)[0].ID)))
}

// deleteAfterTwoSaves leaves a delete that has seen only the first of two siblings.
func (d *sharedDocs) deleteAfterTwoSaves(key string) {
	ctx, first := d.t.Context(), d.get(key)
	must(d.anna.Save(ctx, "photos", first, []byte(`{"n":101,"price":20}`)))
	read := d.get(key)
	must(d.ben.Save(ctx, "photos", first, []byte(`{"n":101,"price":10}`)))
	must(d.eve.Delete(ctx, "photos", []string{key}, rest.WithContext(read.Context)))
}

// deleteAfterLostEdit leaves a delete that has seen the key's value, but not an older edit that has lost against it.
func (d *sharedDocs) deleteAfterLostEdit(key string) {
	ctx, readOffline, monday := d.t.Context(), d.get(key), d.pastMoment()
	must(d.anna.Save(ctx, "photos", readOffline, []byte(`{"n":101,"price":20}`)))
	read := d.get(key)
	d.push(readOffline, push.Write{Value: []byte(`{"n":101,"price":10}`), EditTime: monday, Expires: readOffline.Expires})
	must(d.eve.Delete(ctx, "photos", []string{key}, rest.WithContext(read.Context)))
}

func TestUndoOfAnExpiryPutsBackTheSettledValue(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*sharedDocs, string){
		"a lost edit": (*sharedDocs).deleteAfterLostEdit,
		"two saves":   (*sharedDocs).deleteAfterTwoSaves,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := openSharedDocs(t, "")
			letEditsWin(t, d.node, "photos")
			key, last := d.editAndExpire("k", func(key string) {
				edit(d, key)
				must(d.node.Settle(t.Context(), "photos", key))
			})
			d.undoLastDelete(key)
			d.requireValue(key, last)
		})
	}
}

func TestUndoOfAnExpiryPutsBackTheEditsOfAllSiblings(t *testing.T) {
	t.Parallel()
	d, ctx := openSplitDocs(t), t.Context()
	var ofSaves, ofDelete string
	d.duringSplit(func() { // so that the siblings are not settled
		ofSaves, _ = d.editAndExpire("saves", func(key string) {
			read := d.get(key)
			must(d.anna.Save(ctx, "photos", read, []byte(`{"n":111,"price":0}`)))
			must(d.eve.Save(ctx, "photos", read, []byte(`{"n":201,"price":0}`)))
		})
	}, func() {
		ofDelete, _ = d.editAndExpire("delete", d.deleteAfterLostEdit)
	})
	d.undoLastDelete(ofSaves)
	d.requireValue(ofSaves, `{"n":211,"price":0}`)
	d.undoLastDelete(ofDelete)
	d.requireValue(ofDelete, `{"n":101,"price":20}`)
}
