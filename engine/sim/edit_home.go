package sim

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// update makes an edit with Engine.Update. Each run of its function is a read and a new edit. The
// client does not repeat the call.
func (x *editors) update(client int, n *node, k *editedKey) {
	var e *edit
	proceed := once(func(b basis) { x.continueFrom(client, b) })
	x.runAtHome(n, k, "update "+k.name, &e, func(ctx context.Context, on *engine.Engine) (kv.Written, error) {
		return on.Update(ctx, editTable, k.name, func(entry kv.Entry) ([]byte, error) {
			next, err := x.revise(n, k, entry)
			if err != nil {
				return nil, err
			}
			if e = next; e.isDelete() {
				return nil, kv.ErrDeleteKey
			}
			return e.written, nil
		})
	}, func(a answer) {
		switch {
		case a.err == nil:
			x.acknowledged(n, e)
			proceed(e.next(a.written, !x.isThreeWay(n)))
		case !errors.Is(a.err, kv.ErrConflict) && !errors.Is(a.err, kv.ErrNotAcknowledged):
			x.checkRefusal(k, a.err)
		}
		proceed(basis{})
	})
	x.later(clientTimeout, func() { proceed(basis{}) })
}

// revise checks the entry that an update's function is given, and draws an edit of it.
func (x *editors) revise(n *node, k *editedKey, entry kv.Entry) (*edit, error) {
	b := basis{key: k, isUnrecorded: !x.isThreeWay(n)}
	if !isResolved(entry) {
		if !b.isUnrecorded {
			x.w.fail("%s updates %s although it is %s", n.name, k.name, entry.State)
		}
		return nil, kv.ErrConflict
	}
	if x.checkRead(n, k, entry); entry.Exists() {
		b.value = entry.Value
	}
	e := x.newEdit(b, true)
	e.expires = !e.isDelete() && !entry.Expires.IsZero()
	x.w.note("%s: the update is %v", n.name, e)
	return e, nil
}

// runAtHome makes a call that writes an edit at the home node of its key. *e is that edit by the
// time that the home decides.
func (x *editors) runAtHome(n *node, k *editedKey, what string, e **edit, call func(context.Context, *engine.Engine) (kv.Written, error), tell func(answer)) {
	isWithoutHandler := *e != nil && n.lacksEditHandler()
	r := &homeCall{what: what, decides: func(home *node, _ engine.Decision) engine.Observer {
		finish := x.watchWrite(home, *e)
		return observer{func(error) {
			if !finish() {
				return
			}
			x.w.counts[countEditAtHome]++
			if attempts := (*e).attempts; isWithoutHandler { // only the forwarding node lists the changes
				attempts[len(attempts)-1].unstamped = "no handler"
			}
		}, func(int, error) {}}
	}}
	var written kv.Written
	n.run(r, []string{k.name}, func(ctx context.Context, on *engine.Engine) (err error) {
		written, err = call(ctx, on)
		return err
	}, func(err error) { tell(answer{written, err}) })
}

// settle writes back the result of a key's merge, which must change nothing.
func (x *editors) settle(n *node, k *editedKey) {
	r := &homeCall{what: "settle " + k.name, decides: func(home *node, _ engine.Decision) engine.Observer {
		if !x.isThreeWay(home) {
			x.noteUnrecorded(home, k)
		}
		return observer{func(error) {}, func(int, error) {}}
	}}
	n.run(r, []string{k.name}, func(ctx context.Context, on *engine.Engine) error {
		x.settling[n]++
		done, err := on.Settle(ctx, editTable, k.name)
		x.settling[n]--
		x.w.counts[countKeySettled] += done.Settled
		return err //nolint:wrapcheck // the client's own call
	}, func(error) {})
}
