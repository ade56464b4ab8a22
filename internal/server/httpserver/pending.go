package httpserver

// The routes of a device's pending writes. Any user may call them, but sees and changes only the keys
// for which it has the right. Only administrators can release or discard hidden writes.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) registerPending() {
	atDevice := func(rt route) route {
		if rt.local = true; s.replica == nil || s.replica.device == nil {
			rt.handle = refusing(device.ErrNoDevice)
		}
		return rt
	}
	add := func(pattern string, rt route) { s.add(pattern, anyUser, atDevice(rt)) }
	addForAdmins := func(pattern string, verb func(*device.Device, string) (int, error)) {
		isAdmin := func(*http.Request) (access.Right, bool) { return access.Everywhere(access.Admin), true }
		s.add(pattern, isAdmin, atDevice(route{handle: s.changeHidden(verb), query: []string{"user"}, noBody: true}))
	}
	addForAdmins("POST "+httpwire.PendingPath+"/hidden/release", (*device.Device).ReleaseHidden)
	addForAdmins("POST "+httpwire.PendingPath+"/hidden/discard", (*device.Device).DiscardHidden)
	selection := []string{"table", "key", "all", "lost"}
	add("GET "+httpwire.PendingPath, route{handle: s.listPending})
	add("POST "+httpwire.PendingPath+"/wait", route{handle: s.awaitPending, query: []string{"timeout_ms"}, noBody: true, stream: true})
	add("POST "+httpwire.PendingPath+"/discard", route{handle: s.changePending((*device.Device).DiscardPending, (*device.Device).DiscardLost), query: selection, noBody: true})
	add("POST "+httpwire.PendingPath+"/retry", route{handle: s.changePending((*device.Device).RetryPending, (*device.Device).RecoverLost), query: selection, noBody: true})
}

func (s *Server) listPending(w *responseWriter, r *http.Request) error {
	writes, err := s.replica.device.Pending(r.Context())
	if err != nil {
		return err
	}
	list := httpwire.NewPendingJSON(slices.DeleteFunc(writes, func(p kv.PendingWrite) bool { return !w.mayRead(p) }))
	list.Hidden = s.replica.device.Hidden()
	return writeJSON(w, list)
}

func (s *Server) awaitPending(w *responseWriter, r *http.Request) error {
	millis, err := durationParam(r, "timeout_ms", time.Millisecond)
	if err != nil {
		return err
	}
	ctx := r.Context()
	if millis > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(min(millis, uint64(kv.MaxTTL.Milliseconds())))*time.Millisecond)
		defer cancel()
	}
	return noContent(w, w.pendingError(s.replica.device.AwaitPending(ctx)))
}

// changePending returns the handler of a verb that takes a selection of pending writes.
func (s *Server) changePending(ofWrites, ofLost func(*device.Device, context.Context, kv.PendingKeys) (int, error)) handler {
	return func(w *responseWriter, r *http.Request) error {
		verb := ofWrites
		isLost, badLost := boolParam(r, "lost")
		if isLost {
			verb = ofLost
		}
		isAll, err := boolParam(r, "all")
		which := kv.PendingKeys{Key: keyOf(r), All: isAll}
		which.Table, _ = param(r, "table")
		right := access.OnKeys(access.Write, which.Table, which.Key)
		switch {
		case err == nil && isAll == (hasParam(r, "table") || hasParam(r, "key")):
			err = fmt.Errorf("%w: give either table and key, or all=true", rest.ErrBadRequest)
		case isAll:
			right = access.Everywhere(access.Write)
		}
		if err := cmp.Or(err, badLost, w.user.Check(right)); err != nil {
			return err
		}
		n, err := verb(s.replica.device, r.Context(), which)
		if err != nil {
			return err
		}
		return writeJSON(w, httpwire.CountJSON{Count: n})
	}
}

// changeHidden returns the handler of a verb that takes the user of hidden writes.
func (s *Server) changeHidden(verb func(*device.Device, string) (int, error)) handler {
	return func(w *responseWriter, r *http.Request) error {
		user, _ := param(r, "user")
		if user == "" {
			return fmt.Errorf("%w: give the user whose writes are hidden", rest.ErrBadRequest)
		}
		n, err := verb(s.replica.device, user)
		if err != nil {
			return err
		}
		return writeJSON(w, httpwire.CountJSON{Count: n})
	}
}

func (rw *responseWriter) mayRead(p kv.PendingWrite) bool {
	return rw.user.Keys(access.Read, p.Table).Has(p.Key)
}

// pendingError returns the error of a wait for pending writes as the client may see it.
func (rw *responseWriter) pendingError(err error) error {
	if blocked, ok := errors.AsType[*device.BlockedError](err); ok && !rw.mayRead(blocked.Write) {
		return reword.As("a pending write is blocked; a user who may read its key can see the details", kv.ErrBlocked)
	}
	return withoutCause(err)
}
