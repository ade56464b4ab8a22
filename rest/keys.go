package rest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// WriteOption configures one write of a Client.
type WriteOption func(*writeOptions)

type writeOptions struct {
	ack      kv.AckLevel
	ttl      *kv.TTL
	previous bool
	header   http.Header // nil unless the write has a condition
	base     *[]byte
	patch    []byte // sent instead of the value of a put of one key

	allowsUnresolved bool
	contentType      string
	internal         caller.WriteOptions
}

// request returns a request with the options. Its path includes their parameters.
func (o writeOptions) request(method, path string) request {
	if o.ack != "" {
		path = withParam(path, "ack", string(o.ack))
	}
	if o.previous {
		path = withParam(path, "previous", "true")
	}
	if o.ttl != nil {
		path = withParam(path, "ttl", string(*o.ttl))
	}
	r := request{method: method, path: path, header: o.header}
	if o.internal.IsSave() {
		r.header = withHeader(r.header, httpwire.HeaderSave, string(o.internal.Save))
	}
	if claim := o.internal.Claim; claim != nil {
		r.header = withHeader(r.header, httpwire.HeaderOwner, claim.String())
	}
	return r
}

// keyRequest returns the request of a put or delete of one key. Its body is the base, if there is one,
// followed by the value.
func (o writeOptions) keyRequest(method, path string, value []byte) request {
	if o.allowsUnresolved {
		path = withParam(path, httpwire.ParamAllowUnresolved, "true")
	}
	r := o.request(method, path)
	r.body, r.mayMultiplex = value, !o.previous
	if o.base != nil {
		r.header = withHeader(r.header, httpwire.HeaderBaseLength, strconv.Itoa(len(*o.base)))
		r.body = slices.Concat(*o.base, value)
	}
	if method == http.MethodPut || o.base != nil {
		r.contentType = httpwire.TypeOctets
	}
	return r
}

// WithContext bases a write of one key on an earlier read; see [kv.WithContext]. An empty context
// is the same as no option.
func WithContext(token string) WriteOption {
	return func(o *writeOptions) {
		if o.header.Del(httpwire.HeaderContext); token != "" {
			o.header = withHeader(o.header, httpwire.HeaderContext, token)
		}
	}
}

// WithBase gives a put or delete of one key the value of the read that its context comes from; see
// [kv.WithBase].
func WithBase(value []byte) WriteOption {
	return func(o *writeOptions) { o.base = &value }
}

// IfUnchanged makes a write of one key fail with kv.ErrConflict unless the key is still as it was
// at the read that returned the context; see [kv.IfUnchanged].
func IfUnchanged(token string) WriteOption {
	return func(o *writeOptions) { o.header = withHeader(o.header, "If-Match", strconv.Quote(token)) }
}

// IfAbsent makes a write of one key fail with kv.ErrConflict if the key exists.
func IfAbsent() WriteOption {
	return func(o *writeOptions) { o.header = withHeader(o.header, "If-None-Match", "*") }
}

// IfPresent is the opposite of IfAbsent.
func IfPresent() WriteOption {
	return func(o *writeOptions) { o.header = withHeader(o.header, "If-Match", "*") }
}

// AllowUnresolved lets a write with [IfPresent] replace unresolved siblings; see [kv.AllowUnresolved].
func AllowUnresolved() WriteOption {
	return func(o *writeOptions) { o.allowsUnresolved = true }
}

// WithTTL sets the time to live of the written keys, overriding the table's default. kv.Forever
// means no expiry. It applies only to Put and Incr.
func WithTTL(ttl time.Duration) WriteOption {
	return func(o *writeOptions) { o.ttl = new(kv.TTLOf(ttl)) }
}

// WithAck overrides the table's acknowledgement level, unless level is empty.
func WithAck(level kv.AckLevel) WriteOption {
	return func(o *writeOptions) { o.ack = level }
}

// WithInternal passes on the field Internal of [kv.WriteOptions], as a read replica must. Programs do not need it.
func WithInternal(internal caller.WriteOptions) WriteOption {
	return func(o *writeOptions) { o.internal = internal }
}

// WithPrevious requests the entries that the write replaced. Without it, Written.Previous holds
// only keys.
func WithPrevious() WriteOption {
	return func(o *writeOptions) { o.previous = true }
}

// Put writes one key, or a batch that the node applies or refuses as a whole. On a table with
// kv.HomeOrder a batch may instead fail with a kv.RefusedKeysError. If ctx ends first, the
// write may have been applied.
func (c *Client) Put(ctx context.Context, table string, kvs []kv.KV, opts ...WriteOption) (kv.Written, error) {
	r, err := putRequest(table, kvs, gather(opts))
	if err != nil {
		return kv.Written{}, err
	}
	return c.putOrDelete(ctx, r)
}

// putRequest builds the request of a put.
func putRequest(table string, kvs []kv.KV, o writeOptions) (request, error) {
	if len(kvs) != 1 || needsBatch(kvs[0], o) {
		return batchRequest(table, kvs, o)
	}
	item := &kvs[0]
	path := keyTarget(table, item.Key)
	if mediaType := cmp.Or(item.ContentType, o.contentType); mediaType != "" {
		path = withParam(path, httpwire.ParamContentType, mediaType)
	}
	switch {
	case !item.Expires.IsZero():
		o.ttl, path = nil, withParam(path, "expires", item.Expires.UTC().Format(time.RFC3339Nano))
	case item.Persistent:
		o.ttl = new(kv.NoTTL)
	}
	if o.patch != nil {
		return o.keyRequest(http.MethodPut, withParam(path, httpwire.ParamPatch, "true"), o.patch), nil
	}
	return o.keyRequest(http.MethodPut, path, item.Value), nil
}

func batchRequest(table string, kvs []kv.KV, o writeOptions) (request, error) {
	r := o.request(http.MethodPost, tablePath(table, "/entries"))
	if o.contentType == "" {
		if raw, isPlain := httpwire.EncodePlainBatch(kvs); isPlain {
			return r.withEncodedJSON(raw), nil
		}
	}
	body := httpwire.EntriesJSON{Entries: make([]httpwire.EntryJSON, len(kvs))}
	for i, item := range kvs {
		item.ContentType = cmp.Or(item.ContentType, o.contentType)
		body.Entries[i] = httpwire.NewKVJSON(item)
	}
	return r.withJSON(body)
}

// needsBatch reports whether an item cannot be sent as the body of a put of one key. That would refuse
// KV.ContentType in tables that are to ignore it, but only it takes a condition.
func needsBatch(item kv.KV, o writeOptions) bool {
	return len(item.Siblings) > 0 || len(item.Values) > 0 || item.Type.IsCollection() || item.ContentType != "" && o.header == nil
}

// Delete deletes one key, or a batch that the node applies or refuses as a whole. An absent key is
// not an error.
func (c *Client) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (kv.Written, error) {
	o := gather(opts)
	if len(keys) == 1 {
		return c.putOrDelete(ctx, o.keyRequest(http.MethodDelete, keyTarget(table, keys[0]), nil))
	}
	body := httpwire.KeysJSON{Keys: httpwire.NewKeysJSON(keys)}
	r, err := o.request(http.MethodPost, tablePath(table, "/entries/delete")).withJSON(body)
	if err != nil {
		return kv.Written{}, err
	}
	return c.putOrDelete(ctx, r)
}

// putOrDelete is write for the requests that honor kv.CallOptions.Retry.
func (c *Client) putOrDelete(ctx context.Context, r request) (kv.Written, error) {
	if since := kv.CallOptionsOf(ctx).Retry; since > 0 {
		r.firstSent = time.Now().Add(-since)
	}
	return c.write(ctx, r.skippingCheckIfAsked(ctx))
}

// skippingCheckIfAsked applies caller.SkippingCheck to a write.
func (r request) skippingCheckIfAsked(ctx context.Context) request {
	if r.method != http.MethodGet && caller.SkipsCheck(ctx) {
		r.header = withHeader(r.header.Clone(), httpwire.HeaderSkipCheck, "true")
	}
	return r
}

var _ kv.Remover = (*Client)(nil)

// Remove takes one exact value out of a key; see [kv.Remover]. Like CallCommand it takes the options
// of package kv. The result has the previous entry unless kv.CallOptions.OmitPrevious is set.
func (c *Client) Remove(ctx context.Context, table, key string, value []byte, opts ...kv.WriteOption) (kv.Removal, error) {
	r := updateRequest(table, httpwire.RemovePath, key, deleteOptionsOf(kv.GatherOptions(opts...)))
	if !kv.CallOptionsOf(ctx).OmitPrevious {
		r.query.Set("previous", "true")
	}
	r.contentType, r.body = httpwire.TypeOctets, value
	var body httpwire.RemovalJSON
	written, err := c.writeInto(ctx, r, &body)
	if err != nil {
		return kv.Removal{}, err
	}
	if !body.Removed {
		written.Contexts = nil
	}
	return kv.Removal{Written: written, Removed: body.Removed}, nil
}

// deleteOptionsOf converts those options of package kv that apply to a delete.
func deleteOptionsOf(o kv.WriteOptions) []WriteOption {
	opts := []WriteOption{WithAck(o.Ack)}
	switch {
	case o.Exists == nil:
	case *o.Exists:
		opts = append(opts, IfPresent())
	default:
		opts = append(opts, IfAbsent())
	}
	if o.Unchanged {
		// Added and not set, so that the node refuses it together with IfPresent.
		return append(opts, func(to *writeOptions) {
			if to.header == nil {
				to.header = http.Header{}
			}
			to.header.Add("If-Match", strconv.Quote(o.Context))
		})
	}
	return append(opts, WithContext(o.Context))
}

func gather(opts []WriteOption) writeOptions {
	var o writeOptions
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

func (c *Client) write(ctx context.Context, r request) (kv.Written, error) {
	return c.writeInto(ctx, r, new(httpwire.WrittenAnswer))
}

// writeInto sends a write, and decodes the response into body.
func (c *Client) writeInto(ctx context.Context, r request, body interface{ Written() (kv.Written, error) }) (kv.Written, error) {
	header, err := c.call(ctx, r, body)
	if err != nil {
		return kv.Written{}, err
	}
	written, err := body.Written()
	written.Late = header[httpwire.HeaderLate] != nil
	return written, err
}

// Get reads one key with its siblings. With kv.ErrNotFound it returns an entry whose Context can be
// used for a conditional write. With kv.ErrValueTooLarge it returns all but the value.
func (c *Client) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	e, _, err := c.getAndRemember(ctx, table, key)
	return e, err
}

// getAndRemember is Get that also returns the client's own copy of a large value.
func (c *Client) getAndRemember(ctx context.Context, table, key string) (_ kv.Entry, own []byte, _ error) {
	id := tableKey{table, key}
	e, err := c.get(ctx, table, key, httpwire.PreferPatches+", "+httpwire.PreferXXH3, c.remembered.get(id))
	if errors.Is(err, httpwire.ErrPatchFailed) {
		e, err = c.get(ctx, table, key, httpwire.PreferValueOnce, rememberedValue{})
	}
	recentsaves.Identify(&e)
	return e, c.remembered.put(id, e.Context, e.Value), err
}

func (c *Client) get(ctx context.Context, table, key, preference string, held rememberedValue) (kv.Entry, error) {
	var body httpwire.EntryJSON
	path := withParam(keyTarget(table, key), "siblings", "true")
	asked := http.Header{httpwire.HeaderBase: {"true"}, httpwire.HeaderPrefer: {preference}}
	held.nameIn(asked)
	header, err := c.call(ctx, request{method: http.MethodGet, path: path, group: table, header: asked}, &body)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Entry{Key: key, Context: header.Get(httpwire.HeaderContext), Pending: header.Get(httpwire.HeaderPending) != ""}, err
	}
	if err == nil {
		err = body.ExpandPatches(held.value)
	}
	if err != nil {
		return kv.Entry{}, err
	}
	e, err := body.Entry()
	if err == nil && valueio.IsOmitted(e.Value, e.Content) {
		return e, c.whyOmitted(ctx, table, e)
	}
	if err == nil && e.Deleted {
		err = fmt.Errorf("%w: the handler decided to delete it", kv.ErrNotFound)
	}
	return e, err
}

// Value reads only the value of one key, which is cheaper than Get for both client and server.
// A key of a bag is kv.ErrUnsupported.
func (c *Client) Value(ctx context.Context, table, key string) ([]byte, error) {
	var value rawValue
	_, err := c.call(ctx, request{method: http.MethodGet, path: keyTarget(table, key), group: table}, &value)
	return value, err
}

// rawValue is a response body that is not JSON.
type rawValue []byte

func (v *rawValue) take(body []byte, header http.Header, from string) error {
	switch got := header.Get("Content-Type"); {
	case got == "application/json" && bytes.HasPrefix(body, []byte(`[{"value`)):
		return fmt.Errorf("%w: a key of a bag has a list of values: read its entry instead", kv.ErrUnsupported)
	case got != httpwire.TypeOctets:
		return fmt.Errorf("%w: what listens at %s answers with %.40q, and not with a value", ErrBadAnswer, from, got)
	}
	*v = body
	return nil
}

// Incr adds to the integer at a key and returns the sum; see [kv.Updater]. The request is sent only
// once. After kv.ErrNotAcknowledged, kv.ErrOutcomeUnknown, ErrPeerFailed, ErrUnreachable or the end
// of ctx it may have been applied, so repeating it may count twice.
func (c *Client) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (kv.Counted, error) {
	r := updateRequest(table, "/incr", key, opts)
	r.query.Set("by", strconv.FormatInt(by, 10))
	var body httpwire.CountedJSON
	written, err := c.writeInto(ctx, r, &body)
	return kv.Counted{Written: written, Number: body.Number}, err
}

// Expire sets a key's time to live; see [kv.Updater].
func (c *Client) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (kv.Written, error) {
	r := updateRequest(table, "/expire", key, append(slices.Clip(opts), WithTTL(ttl)))
	return c.write(ctx, r)
}

// Persist removes a key's expiry time; see [kv.Updater].
func (c *Client) Persist(ctx context.Context, table, key string, opts ...WriteOption) (kv.Written, error) {
	return c.write(ctx, updateRequest(table, "/persist", key, opts))
}

// updateRequest builds the request of an update. It is a POST, which net/http never resends once
// any of it has been written.
func updateRequest(table, verb, key string, opts []WriteOption) request {
	r := gather(opts).request(http.MethodPost, tablePath(table, verb))
	r.query = url.Values{"key": {key}}
	return r
}

// Explain shows the state of a key on every member; see [kv.Explainer].
func (c *Client) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	var j httpwire.ExplanationJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/explain"), query: url.Values{"key": {key}}}, &j); err != nil {
		return kv.Explanation{}, err
	}
	e, err := j.Entry.Entry()
	return kv.Explanation{Entry: e, Options: j.Options, Handler: j.Handler, Members: j.Members}, err
}
