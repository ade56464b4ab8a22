package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// WriteOption changes one write of a Client.
type WriteOption func(*writeOptions)

type writeOptions struct {
	query  url.Values
	header http.Header
}

// WithContext makes the write replace only what the read that returned the token has seen. Only for writes of one key.
// An empty token is the same as no option.
func WithContext(token string) WriteOption {
	return func(o *writeOptions) {
		if o.header.Del(headerContext); token != "" {
			o.header.Set(headerContext, token)
		}
	}
}

// IfUnchanged makes the write conditional: kv.ErrConflict unless the key is as the read saw it that returned the token. Only for writes of one key.
func IfUnchanged(token string) WriteOption {
	return func(o *writeOptions) { o.header.Set("If-Match", strconv.Quote(token)) }
}

// IfAbsent makes the write conditional: kv.ErrConflict when the key is there. Only for writes of one key.
func IfAbsent() WriteOption {
	return func(o *writeOptions) { o.header.Set("If-None-Match", "*") }
}

// IfPresent is the opposite of IfAbsent.
func IfPresent() WriteOption {
	return func(o *writeOptions) { o.header.Set("If-Match", "*") }
}

// WithTTL lets what is written end after a time, or stay kv.Forever, whatever the table says. Only for Put and Incr.
func WithTTL(ttl time.Duration) WriteOption {
	return func(o *writeOptions) { o.query.Set("ttl", string(kv.TTLOf(ttl))) }
}

// WithAck overrides the table's acknowledgement level, unless level is empty.
func WithAck(level kv.AckLevel) WriteOption {
	return func(o *writeOptions) {
		if o.query.Del("ack"); level != "" {
			o.query.Set("ack", string(level))
		}
	}
}

// WithPrevious asks for the entries that the write replaced; without it, Written.Previous holds only keys.
func WithPrevious() WriteOption {
	return func(o *writeOptions) { o.query.Set("previous", "true") }
}

// Put stores one entry or, atomically at the node, many; in a table with kv.HomeOrder a batch may end with a kv.RefusedKeysError. Nodes that know no
// siblings, or no time to live, refuse a write that has any: ErrOlderNode.
func (c *Client) Put(ctx context.Context, table string, kvs []kv.KV, opts ...WriteOption) (kv.Written, error) {
	r, err := putRequest(table, kvs, gather(opts))
	if err != nil {
		return kv.Written{}, err
	}
	written, err := c.write(ctx, r)
	hasSiblings := slices.ContainsFunc(kvs, func(item kv.KV) bool { return len(item.Siblings) > 0 })
	switch {
	case isBadRequestWith(err, `unknown query parameter "ttl"`, `unknown query parameter "expires"`, `unknown field "expires"`, `unknown field "persistent"`):
		err = fmt.Errorf("%w; %s", ErrOlderNode, lacksExpiry)
	case hasSiblings && isBadRequestWith(err, "neither value nor value_base64", `unknown field "base"`, `unknown field "new"`):
		err = fmt.Errorf("%w; it takes no siblings, which some of these entries have, and nothing was written", ErrOlderNode)
	}
	return written, err
}

// putRequest says when values end in the query or in JSON, never in a header: nodes refuse parameters and fields that they do not know.
func putRequest(table string, kvs []kv.KV, o writeOptions) (request, error) {
	if len(kvs) != 1 || len(kvs[0].Siblings) > 0 {
		body := EntriesJSON{Entries: make([]EntryJSON, len(kvs))}
		for i, item := range kvs {
			body.Entries[i] = newKVJSON(item)
		}
		return request{method: http.MethodPost, path: tablePath(table, "/entries"), query: o.query, header: o.header}.withJSON(body)
	}
	item := kvs[0]
	switch {
	case !item.Expires.IsZero():
		o.query.Del("ttl")
		o.query.Set("expires", item.Expires.UTC().Format(time.RFC3339Nano))
	case item.Persistent:
		o.query.Set("ttl", string(kv.NoTTL))
	}
	o.header.Set("Content-Type", valueType)
	return request{method: http.MethodPut, path: tablePath(table, keySuffix(item.Key)), query: o.query, header: o.header, body: item.Value}, nil
}

// Delete deletes one key or, atomically at the node, many. An absent key is no error.
func (c *Client) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (kv.Written, error) {
	o := gather(opts)
	if len(keys) == 1 {
		return c.write(ctx, request{method: http.MethodDelete, path: tablePath(table, keySuffix(keys[0])), query: o.query, header: o.header})
	}
	body := KeysJSON{Keys: newKeysJSON(keys)}
	r, err := request{method: http.MethodPost, path: tablePath(table, "/entries/delete"), query: o.query, header: o.header}.withJSON(body)
	if err != nil {
		return kv.Written{}, err
	}
	return c.write(ctx, r)
}

func gather(opts []WriteOption) writeOptions {
	o := writeOptions{query: url.Values{}, header: http.Header{}}
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

func (c *Client) write(ctx context.Context, r request) (kv.Written, error) {
	var body WrittenJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.Written{}, err
	}
	return body.Written()
}

// Get reads one key with its siblings. kv.ErrNotFound comes with an entry whose Context says what the node has seen of the key.
func (c *Client) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	var body EntryJSON
	header, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, keySuffix(key)), query: url.Values{"siblings": {"true"}}, header: http.Header{headerBase: {"true"}}}, &body)
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Entry{Key: key, Context: header.Get(headerContext)}, err
	}
	if err != nil {
		return kv.Entry{}, err
	}
	e, err := body.Entry()
	if err == nil && e.Deleted {
		err = fmt.Errorf("%w: the handler decided to delete it", kv.ErrNotFound)
	}
	return e, err
}

// Value reads the value of one key and nothing else, which costs both ends less than Get.
func (c *Client) Value(ctx context.Context, table, key string) ([]byte, error) {
	var value rawValue
	_, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, keySuffix(key))}, &value)
	return value, err
}

// rawValue is an answer that is not JSON.
type rawValue []byte

func (v *rawValue) take(body []byte, header http.Header, from string) error {
	if got := header.Get("Content-Type"); got != valueType {
		return fmt.Errorf("%w: what listens at %s answers with %.40q, and not with a value", ErrBadAnswer, from, got)
	}
	*v = body
	return nil
}

// Incr adds to the number at a key and returns the sum; see [kv.Updater]. The request is sent once. After kv.ErrNotAcknowledged, ErrPeerFailed,
// ErrUnreachable or the end of ctx it may have counted, so that another call may count twice.
func (c *Client) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (kv.Counted, error) {
	r := updateRequest(table, "/incr", key, opts)
	r.query.Set("by", strconv.FormatInt(by, 10))
	var body CountedJSON
	if _, err := c.call(ctx, r, &body); err != nil {
		return kv.Counted{}, explainOlderNode(err, "it cannot count")
	}
	written, err := body.Written()
	return kv.Counted{Written: written, Number: body.Number}, err
}

// Expire lets a key end after a time from now; see [kv.Updater].
func (c *Client) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (kv.Written, error) {
	r := updateRequest(table, "/expire", key, opts)
	r.query.Set("ttl", string(kv.TTLOf(ttl)))
	written, err := c.write(ctx, r)
	return written, explainOlderNode(err, lacksExpiry)
}

// Persist lets a key stay for good; see [kv.Updater].
func (c *Client) Persist(ctx context.Context, table, key string, opts ...WriteOption) (kv.Written, error) {
	written, err := c.write(ctx, updateRequest(table, "/persist", key, opts))
	return written, explainOlderNode(err, lacksExpiry)
}

// lacksExpiry is said of an older node.
const lacksExpiry = "it knows no time to live, and nothing was written"

// updateRequest is a POST, which net/http never sends again once any of it has left.
func updateRequest(table, verb, key string, opts []WriteOption) request {
	o := gather(opts)
	o.query.Set("key", key)
	return request{method: http.MethodPost, path: tablePath(table, verb), query: o.query, header: o.header}
}

// Explain tells how a key stands at all members; see [kv.Explainer].
func (c *Client) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	var j ExplanationJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/explain"), query: url.Values{"key": {key}}}, &j); err != nil {
		return kv.Explanation{}, explainOlderNode(err, "it cannot explain")
	}
	e, err := j.Entry.Entry()
	return kv.Explanation{Entry: e, Options: j.Options, Handler: j.Handler, Members: j.Members}, err
}
