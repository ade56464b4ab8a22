package systemtest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The orders of a checkedHistory. The first has been paid and the second refunded, so older reads of both have the other
// value of paid. Only honest clients write the third.
const paidOrder, refundedOrder, countedOrder = "user/eve/paid", "user/eve/refunded", "user/eve/counted"

type checkedOrder struct {
	Paid bool   `json:"paid"`
	N    int    `json:"n"`
	Tag  string `json:"tag"`
}

func orderIn(value []byte) (o checkedOrder) {
	_ = json.Unmarshal(value, &o) // an absent key has none
	return o
}

func (o checkedOrder) bytes() []byte { return must(json.Marshal(o)) }

// checkedHistory lets a customer lie about her reads beside honest staff, at three nodes.
type checkedHistory struct {
	*sharingApp

	ctx    context.Context //nolint:containedctx // that of the test
	random *rand.Rand
	lab    *kvnode.Lab
	nodes  []*kvnode.Node
	// reads has all that the customer has seen of each key, and the contexts of her writes. forms has the staff's open forms.
	reads map[string][]kv.Entry
	forms map[string]kv.Entry
	// payments has the edits from before the history, which staff do not undo.
	payments []string
	sum      int
	outcomes map[string]int
}

func TestACustomerWhoLiesNeverChangesThePayment(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(2, 16)) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			h := startCheckedHistory(t, seed)
			for range testsize.Pick(1, 4) {
				h.play(testsize.UnderRace(40, 150))
				h.split(testsize.UnderRace(40, 100))
			}
			h.play(20)
			awaitConverged(t, h.nodes...)
			h.checkPayments("at the end")
			for _, n := range h.nodes {
				awaitStock(t, countedOrder, h.sum, n)
			}
			t.Log(h.outcomes)
			require.Positive(t, h.outcomes["accepted"])
			require.Positive(t, h.outcomes["refused"])
		})
	}
}

func startCheckedHistory(t *testing.T, seed uint64) *checkedHistory {
	t.Helper()
	h := &checkedHistory{
		sharingApp: newSharingApp(t, "new_devices_per_day: 100000, "), ctx: testContext(t), random: rand.New(rand.NewPCG(seed, 0)),
		reads: map[string][]kv.Entry{}, forms: map[string]kv.Entry{}, outcomes: map[string]int{},
	}
	h.lab = lab(t, func(cfg *kvnode.Config) { cfg.UsersFile, cfg.DataDir = h.file, t.TempDir() }, "a", "b", "c")
	h.nodes = []*kvnode.Node{h.lab.Node("a"), h.lab.Node("b"), h.lab.Node("c")}
	a, options := h.nodes[0], withHistory()
	options.Ack, options.Sync = kv.AckLocal, "never"
	if seed%2 == 1 {
		options.Deletes, options.History = kv.HiddenDeletes, ""
	}
	createChecked(t, a, options, countedOrder, string(checkedOrder{}.bytes()))
	for _, key := range []string{paidOrder, refundedOrder} {
		for _, paid := range []bool{key != paidOrder, key == paidOrder} {
			must(a.Put(h.ctx, "stock", []kv.KV{{Key: key, Value: checkedOrder{Paid: paid}.bytes()}}))
			h.reads[key] = append(h.reads[key], must(a.Get(h.ctx, "stock", key)))
		}
		h.payments = append(h.payments, h.editsOf(a, key)...)
	}
	awaitConverged(t, h.nodes...)
	return h
}

// editsOf returns the IDs of a key's latest edits.
func (h *checkedHistory) editsOf(n *kvnode.Node, key string) (ids []string) {
	page, _ := n.History(h.ctx, "stock", key, kv.HistoryQuery{Limit: 20}) // some tables have none
	for _, e := range page.Edits {
		ids = append(ids, e.ID)
	}
	return ids
}

func (h *checkedHistory) split(steps int) {
	names := []string{"a", "b", "c"}
	h.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	h.lab.Cut(names[:1], names[1:])
	for i, name := range names {
		require.NoError(h.t, h.lab.AwaitPeers(h.ctx, name, min(i, 1)))
	}
	h.play(steps)
	h.lab.Heal()
	awaitConverged(h.t, h.nodes...)
	h.checkPayments("after a network split")
}

func (h *checkedHistory) play(steps int) {
	for range steps {
		n, key := oneOf(h.random, h.nodes...), oneOf(h.random, paidOrder, refundedOrder)
		if read, err := n.Get(h.ctx, "stock", key); err == nil {
			h.reads[key] = append(h.reads[key], read)
		}
		var step string
		switch h.random.IntN(6) {
		case 0:
			step = h.workHonestly(n, key)
		case 1:
			step = h.count(n)
		default:
			step = h.lie(h.as("eve", n), n, key)
		}
		h.checkPayments("after " + step + " of " + key)
	}
}

func (h *checkedHistory) checkPayments(when string) {
	for i, n := range h.nodes {
		for _, key := range []string{paidOrder, refundedOrder} {
			e, err := n.Get(h.ctx, "stock", key)
			if isDeletedByStaff := key == refundedOrder && errors.Is(err, kv.ErrNotFound); isDeletedByStaff {
				continue
			}
			require.NoError(h.t, err, when)
			require.Equal(h.t, key == paidOrder, orderIn(e.Value).Paid, "%s, node %d shows %s", when, i, e.Value)
			for _, v := range e.Siblings {
				require.True(h.t, v.Deleted || orderIn(v.Value).Paid == (key == paidOrder), "%s, node %d has the sibling %s", when, i, v.Value)
			}
		}
	}
}

// workHonestly lets staff do what can make another version show: edit an old read, delete one, or undo an edit.
func (h *checkedHistory) workHonestly(n *kvnode.Node, key string) (step string) {
	old := h.reads[key][max(1, len(h.reads[key])-1-h.random.IntN(5))]
	edited := orderIn(old.Value)
	edited.Tag = fmt.Sprint("staff ", h.random.IntN(100))
	edits := slices.DeleteFunc(h.editsOf(n, key), func(id string) bool { return slices.Contains(h.payments, id) })
	// A refusal is no fault: the read may be on the other side of a split, and an undo may overlap with a later edit.
	switch choice := h.random.IntN(3); {
	case choice == 0 && key == refundedOrder:
		_, _ = n.Delete(h.ctx, "stock", []string{key}, kv.WithContext(old.Context), kv.WithBase(old.Value))
		return "a delete by staff"
	case choice == 1 && len(edits) > 0:
		_, _ = n.Undo(h.ctx, "stock", key, oneOf(h.random, edits...))
		return "an undo by staff"
	}
	if isOwnRead := len(old.Siblings) > 0; isOwnRead {
		_, _ = n.Put(h.ctx, "stock", []kv.KV{{Key: key, Value: edited.bytes()}}, kv.WithContext(old.Context), kv.WithBase(old.Value))
	}
	return "an edit by staff"
}

// count saves the form that is open at a node, and sometimes repeats that at another.
func (h *checkedHistory) count(n *kvnode.Node) (step string) {
	form, isOpen := h.forms[n.HTTPAddr()]
	if !isOpen || h.random.IntN(4) == 0 {
		form = must(n.Get(h.ctx, "stock", countedOrder))
	}
	edited := checkedOrder{N: stockIn(form) + 1}
	once := kv.WithCallOptions(h.ctx, kv.CallOptions{IdempotencyKey: fmt.Sprint("count ", h.sum)})
	h.forms[n.HTTPAddr()] = must(h.as("eve", n).Save(once, "stock", form, edited.bytes()))
	h.sum++
	if h.random.IntN(2) == 0 { // that node may lack the read
		repeated := []kv.KV{{Key: countedOrder, Value: edited.bytes()}}
		_, _ = h.as("eve", oneOf(h.random, h.nodes...)).Put(once, "stock", repeated, asSave(caller.AnySave), rest.WithContext(form.Context), rest.WithBase(form.Value))
	}
	return "a count"
}

// lie sends a write whose value, base, context and time are chosen independently.
func (h *checkedHistory) lie(eve *rest.Client, n *kvnode.Node, key string) (step string) {
	reads := h.reads[key]
	read := oneOf(h.random, reads[0], oneOf(h.random, reads...), reads[len(reads)-1], reads[max(0, len(reads)-4)])
	token := oneOf(h.random, read.Context, read.Context, partial.Narrow(read.Context))
	base := orderIn(read.Value)
	base.Paid = h.random.IntN(2) == 0
	edited := checkedOrder{Paid: oneOf(h.random, base.Paid, base.Paid, !base.Paid), N: base.N + 1, Tag: fmt.Sprint("eve ", h.random.IntN(100))}
	put, withBase := []kv.KV{{Key: key, Value: edited.bytes()}}, rest.WithBase(base.bytes())
	pushed := push.Write{
		Key: key, Value: edited.bytes(), Base: base.bytes(), Context: oneOf(h.random, token, "", push.RebaseContext, push.RestoreContext),
		EditTime: time.Now().Add(oneOf(h.random, -24*time.Hour, 0, 24*time.Hour)),
	}
	once := kv.WithCallOptions(h.ctx, kv.CallOptions{IdempotencyKey: strconv.FormatUint(h.random.Uint64(), 10)})

	var written kv.Written
	var err error
	switch step = oneOf(h.random, "put", "late put", "save", "condition", "delete", "undo", "resolve", "push", "push", "pushed creation", "pushed delete"); step {
	case "put":
		written, err = eve.Put(h.ctx, "stock", put)
	case "late put":
		written, err = eve.Put(h.ctx, "stock", put, rest.WithContext(token), withBase)
	case "save":
		written, err = eve.Put(once, "stock", put, asSave(caller.FirstSave), rest.WithContext(oneOf(h.random, token, caller.AbsentContext)), withBase)
	case "condition":
		written, err = eve.Put(h.ctx, "stock", put, oneOf(h.random, rest.IfUnchanged(token), rest.IfAbsent(), rest.IfPresent()))
	case "delete":
		written, err = eve.Delete(h.ctx, "stock", []string{key}, rest.WithContext(token), withBase)
	case "undo":
		_, err = eve.Undo(h.ctx, "stock", key, oneOf(h.random, slices.Concat(h.editsOf(n, key), h.payments, []string{"none"})...))
	case "resolve":
		written, err = eve.Resolve(h.ctx, reads[len(reads)-1].Conflict, kv.Resolution{Value: edited.bytes()})
	default:
		if pushed.IsNew, pushed.IsDelete = step == "pushed creation", step == "pushed delete"; pushed.IsNew {
			pushed.Base = nil
		}
		err = pushTo(h.ctx, push.Via(eve), pushed)
	}
	h.note(key, edited, written, err)
	return fmt.Sprintf("Eve's %s from %s to %s (%v)", step, base.bytes(), edited.bytes(), err)
}

func (h *checkedHistory) note(key string, edited checkedOrder, written kv.Written, err error) {
	switch {
	case errors.Is(err, kv.ErrInvalidValue):
		h.outcomes["refused"]++
	case err != nil:
		h.outcomes["failed"]++
	default:
		h.outcomes["accepted"]++
	}
	if len(written.Contexts) > 0 && written.Contexts[0] != "" {
		h.reads[key] = append(h.reads[key], kv.Entry{Key: key, Value: edited.bytes(), Context: written.Contexts[0]})
	}
}
