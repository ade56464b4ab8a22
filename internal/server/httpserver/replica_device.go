package httpserver

// A device serves more from its store than other replicas do: the puts and deletes that it queues,
// watches, and the descriptions of its tables. What it forwards must first wait for pending writes.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// atDevice returns the handler of a verb's requests that another replica would forward.
func (s *replicaServer) atDevice(verb gateway.Verb, own, forward handler) handler {
	withoutCore := func(w *responseWriter, r *http.Request) error {
		return withoutCause(own(w, r.WithContext(follower.WithoutForwarding(r.Context()))))
	}
	switch verb { //nolint:exhaustive // the others do not concern pending writes
	case gateway.Put, gateway.Delete:
		return choosing(s.queues, withoutCore, s.afterPending(verb, forward))
	case gateway.Remove, gateway.DeleteMatching, gateway.Incr, gateway.Expire, gateway.Persist, gateway.ClearTable,
		gateway.CallCommand, gateway.CallQuery, gateway.Settle, gateway.Erase, gateway.Undo:
		return s.afterPending(verb, forward)
	case gateway.Watch:
		return choosing(func(r *http.Request) (bool, error) { return s.device.ServesWatch(r.Context(), r.PathValue("table")) }, withoutCore, forward)
	case gateway.OverlapReports:
		// The core knows a queued write by the device's login and ID, and not by the login of the client that has made it.
		return choosing(func(r *http.Request) (bool, error) { return personParam(r) == kv.Person{}, nil }, own, forward)
	case gateway.Tables:
		return withoutCore
	case gateway.Table:
		return s.describing(withoutCore, forward)
	}
	return forward
}

func choosing(test func(*http.Request) (bool, error), then, otherwise handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		switch passes, err := test(r); {
		case err != nil:
			return withoutCause(err)
		case passes:
			return then(w, r)
		}
		return otherwise(w, r)
	}
}

// queues reports whether a put or delete becomes a pending write.
func (s *replicaServer) queues(r *http.Request) (bool, error) {
	o, err := conditionOptions(r)
	if err != nil || hasParam(r, "value") {
		return false, err
	}
	if o.Ack, err = ackParam(r); err != nil {
		return false, err
	}
	o.Internal.Save = saveOf(r)
	return s.device.Queues(r.Context(), r.PathValue("table"), o)
}

// conditionOptions returns the context or condition of a request as options.
func conditionOptions(r *http.Request) (kv.WriteOptions, error) {
	c, err := conditionOf(r)
	return c.applyTo(kv.WriteOptions{}), err
}

// explainOffline returns the error of a request to a table that has waited for the device's core.
func (s *replicaServer) explainOffline(r *http.Request, table string, err error) error {
	if saveOf(r) == caller.NoSave {
		return err
	}
	return s.device.ExplainSave(table, err)
}

// describing returns the handler that describes a table. It prefers the core's description, but needs
// neither the core nor a login that the core accepts.
func (s *replicaServer) describing(own, forward handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		table := r.PathValue("table")
		if _, isKnown := s.follower.Snapshot().Table(table); !isKnown {
			return forward(w, r)
		}
		if !s.device.MayAskCore(table) {
			return own(w, r)
		}
		ctx, cancel := context.WithTimeout(r.Context(), device.DescribeTimeout)
		defer cancel()
		f := &forwardedRequest{verb: gateway.Table, isRead: true, table: table, inspect: func(resp *http.Response) error {
			if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotFound {
				return rest.ErrPeerFailed
			}
			return nil
		}}
		if s.forward(w, r.WithContext(ctx), f) != nil {
			return own(w, r)
		}
		return nil
	}
}

// afterPending wraps a handler that forwards, so that the request follows the pending writes of its keys.
func (s *replicaServer) afterPending(verb gateway.Verb, forward handler) handler {
	return func(w *responseWriter, r *http.Request) (err error) {
		table := r.PathValue("table")
		r = r.Clone(r.Context())
		switch missing := s.follower.Snapshot().CheckCopy(table); {
		case errors.Is(missing, access.ErrForbidden) && r.Header.Get("Authorization") == "":
			err = missing // the core would only ask for a login
		case verb == gateway.DeleteMatching, verb == gateway.ClearTable, verb == gateway.Settle, r.URL.Query().Has("prefix"),
			verb == gateway.Undo && keyOf(r) == "":
			err = s.device.AwaitTable(r.Context(), table)
		case keyOf(r) != "":
			err = s.awaitKey(w, r, table, keyOf(r))
		case s.device.Summary().Writes > 0 && s.follower.Snapshot().Access(table).AllowsOfflineWrites:
			err = s.awaitKeysOfBody(w, r, table)
		}
		if err != nil {
			return w.pendingError(s.explainOffline(r, table, err))
		}
		return forward(w, r)
	}
}

// awaitKey also replaces a context in the request that only the device understands.
func (s *replicaServer) awaitKey(w *responseWriter, r *http.Request, table, key string) error {
	if err := w.user.Check(access.OnKeys(access.Write, table, key).WithEndUsers()); err != nil {
		return err
	}
	given, err := conditionOptions(r)
	if err != nil {
		return err
	}
	if err := s.device.AwaitKeys(r.Context(), table, []string{key}); err != nil {
		return err
	}
	switch o, err := s.device.OptionsForCore(r.Context(), table, key, given); {
	case err != nil, o.Context == given.Context:
		return err
	case o.Context == "" && r.Header[httpwire.HeaderBaseLength] != nil:
		return kv.ErrBadContext // an absent key has no base
	case o.Context == "":
		r.Header.Del(httpwire.HeaderContext)
		r.Header.Del("If-Match")
		r.Header.Set("If-None-Match", "*")
	case o.Unchanged:
		r.Header.Del("If-Match")
		for tag := range strings.FieldsSeq(o.Context) {
			r.Header.Add("If-Match", strconv.Quote(tag))
		}
	default:
		r.Header.Set(httpwire.HeaderContext, o.Context)
	}
	return nil
}

// awaitKeysOfBody reads the body of a batch or of a function call, and puts it back.
func (s *replicaServer) awaitKeysOfBody(w *responseWriter, r *http.Request, table string) error {
	body, err := readBody(w, r, httpwire.MaxBatchBytes, rest.ErrRequestTooLarge)
	if err != nil {
		return err
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	keys, isUnderstood := keysOfBody(body)
	if !isUnderstood {
		return s.device.AwaitTable(r.Context(), table)
	}
	readable := w.user.Keys(access.Read, table)
	return s.device.AwaitKeys(r.Context(), table, slices.DeleteFunc(keys, func(key string) bool { return !readable.Has(key) }))
}

// keysOfBody leaves it to the core to say what is wrong with a body.
func keysOfBody(body []byte) (keys []string, isUnderstood bool) {
	var named struct {
		Entries []httpwire.KeyJSON     `json:"entries"`
		Keys    []httpwire.CallKeyJSON `json:"keys"`
	}
	var counter strictjson.Counter // it bounds the memory of the lists
	if counter.Count(body); counter.Longest > kv.MaxBatch || json.Unmarshal(body, &named) != nil {
		return nil, false
	}
	for _, key := range named.Keys {
		named.Entries = append(named.Entries, httpwire.KeyJSON(key))
	}
	keys, err := httpwire.KeysOf(named.Entries)
	return keys, err == nil
}
