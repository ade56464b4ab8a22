package rest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/kv"
)

// scanBufferBytes is how much of a scan is read at once.
const scanBufferBytes = 32 << 10

// Match yields the entries that a pattern selects. Unlike those of Get, an entry without a conflict
// has no Siblings. An empty key pattern matches every key.
func (c *Client) Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error] {
	return c.Scan(ctx, table, kv.Query{Pattern: p, AnyOrder: true})
}

// Scan is Match for a query; see [kv.Scanner].
func (c *Client) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		if _, err := c.ScanEach(ctx, table, q, func(e kv.Entry) bool { return yield(e, nil) }); err != nil {
			yield(kv.Entry{}, err)
		}
	}
}

// ScanPage returns the entries that Scan would yield, and the cursor of the next page.
func (c *Client) ScanPage(ctx context.Context, table string, q kv.Query) (page kv.Page, err error) {
	page.Next, err = c.ScanEach(ctx, table, q, func(e kv.Entry) bool {
		page.Entries = append(page.Entries, e)
		return true
	})
	return page, err
}

// ScanEach is ScanPage for pages too large to hold in memory. It passes each entry to the callback
// take, and stops early if that returns false.
func (c *Client) ScanEach(ctx context.Context, table string, q kv.Query, take func(kv.Entry) bool) (next string, err error) {
	verb := "/scan"
	if q.AnyOrder {
		verb = "/entries"
	}
	query, err := valuesWithIndexOf(q)
	if err != nil {
		return "", err
	}
	return c.readEntries(ctx, request{method: http.MethodGet, path: tablePath(table, verb), query: query, header: http.Header{}}, take)
}

// Count returns the number of entries that a query selects; see [kv.Scanner].
func (c *Client) Count(ctx context.Context, table string, q kv.Query) (int, error) {
	q.Reverse, q.KeysOnly = false, false
	if q.After != "" {
		return 0, backend.ErrCountOfPage
	}
	query, err := valuesWithIndexOf(q)
	if err != nil {
		return 0, err
	}
	var body httpwire.CountJSON
	_, err = c.call(ctx, request{method: http.MethodGet, path: tablePath(table, "/count"), query: query}, &body)
	return body.Count, err
}

// GetMany reads several keys, including absent ones; see [kv.Scanner].
func (c *Client) GetMany(ctx context.Context, table string, keys []string) (entries []kv.Entry, err error) {
	r := request{method: http.MethodPost, path: tablePath(table, "/entries/get"), query: url.Values{"siblings": {"true"}}, isRead: true}
	if r, err = r.withJSON(httpwire.KeysJSON{Keys: httpwire.NewKeysJSON(keys)}); err != nil {
		return nil, err
	}
	_, err = c.readEntries(ctx, r, func(e kv.Entry) bool {
		entries = append(entries, e)
		return true
	})
	return entries, err
}

// DeleteMatching deletes the keys that a pattern selects and returns their number; see
// [kv.Scanner]. After an error, only the message says how many were deleted.
func (c *Client) DeleteMatching(ctx context.Context, table string, p kv.Pattern, opts ...WriteOption) (int, error) {
	r := gather(opts).request(http.MethodPost, tablePath(table, "/entries/delete-matching"))
	p.Deleted = false
	r.query = valuesOf(kv.Query{Pattern: p})
	var body httpwire.CountJSON
	_, err := c.call(ctx, r, &body)
	return body.Count, err
}

func (c *Client) readEntries(ctx context.Context, r request, take func(kv.Entry) bool) (next string, err error) {
	r.header.Set("Accept", httpwire.TypeNDJSON)
	r.header.Set(httpwire.HeaderBase, "true")
	r.header.Set(httpwire.HeaderPrefer, httpwire.PreferValueOnce)
	resp, err := c.send(ctx, r)
	if err != nil {
		return "", err
	}
	defer closeBody(resp)
	for lines := bufio.NewReaderSize(resp.Body, scanBufferBytes); ; {
		line, err := readLine(lines)
		switch {
		case errors.Is(err, io.EOF):
			return next, nil
		case err != nil:
			return "", c.unreachable(ctx, err)
		}
		e, isPlain := httpwire.ParsePlainEntry(line)
		if !isPlain {
			if e, next, err = c.decodeLine(ctx, line); err != nil {
				return "", err
			}
		}
		if isCursor := !isPlain && next != ""; isCursor {
			continue
		}
		recentsaves.Identify(&e)
		if !take(e) {
			return "", nil
		}
	}
}

// decodeLine decodes a line of a scan, which is an entry, the cursor of the next page, or an error.
func (c *Client) decodeLine(ctx context.Context, text []byte) (_ kv.Entry, next string, _ error) {
	var line struct {
		httpwire.EntryJSON

		Next  string              `json:"next"`
		Error *httpwire.ErrorJSON `json:"error"`
	}
	switch err := json.Unmarshal(text, &line); {
	case err != nil:
		return kv.Entry{}, "", c.unreachable(ctx, err)
	case line.Error != nil:
		return kv.Entry{}, "", decodeError(*line.Error)
	case line.Next != "":
		return kv.Entry{}, line.Next, nil
	}
	e, err := line.Entry()
	return e, "", err
}

// readLine returns the next line of NDJSON that is not blank. It is valid until the next call.
func readLine(from *bufio.Reader) ([]byte, error) {
	for {
		line, err := from.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			line = bytes.Clone(line)
			var rest []byte
			rest, err = from.ReadBytes('\n')
			line = append(line, rest...)
		}
		switch isBlank := len(bytes.TrimSpace(line)) == 0; {
		case isBlank && err == nil:
			// Nothing is in it, so the next one counts.
		case isBlank, !errors.Is(err, io.EOF):
			return line, err
		case json.Valid(line):
			return line, nil
		default:
			return nil, io.ErrUnexpectedEOF
		}
	}
}

// valuesWithIndexOf is valuesOf for a query that may read an index.
func valuesWithIndexOf(q kv.Query) (url.Values, error) {
	v := valuesOf(q)
	equal, from, to, err := httpwire.FormatIndexValues(q)
	for name, value := range map[string]string{"index": q.Index.Field, "equal": string(equal), "from": string(from), "to": string(to)} {
		if value != "" {
			v.Set(name, value)
		}
	}
	return v, err
}

// valuesOf encodes a query, apart from its index.
func valuesOf(q kv.Query) url.Values {
	v := url.Values{"key": {q.Key}}
	for name, text := range map[string]string{"value": q.Value, "json_key": q.JSONKey, "prefix": q.Prefix, "from": q.From, "to": q.To, "after": q.After, "content": q.Content} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, isSet := range map[string]bool{"deleted": q.Deleted, "reverse": q.Reverse, "keys_only": q.KeysOnly, "without_pending": q.WithoutPending} {
		if isSet {
			v.Set(name, "true")
		}
	}
	if q.Limit != 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	return v
}
