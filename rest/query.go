package rest

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// queryParams are the parameters that queryOf reads, with some more.
func queryParams(more ...string) []string {
	return append([]string{"key", "json_key", "value", "deleted", "prefix", "from", "to", "limit"}, more...)
}

func patternOf(r *http.Request) kv.Pattern {
	query := r.URL.Query()
	p := kv.Pattern{Key: "*", Value: query.Get("value"), JSONKey: query.Get("json_key")}
	if query.Has("key") {
		p.Key = query.Get("key")
	}
	return p
}

// queryOf reads what valuesOf writes.
func queryOf(r *http.Request) (kv.Query, error) {
	v := r.URL.Query()
	q := kv.Query{Pattern: patternOf(r), Prefix: v.Get("prefix"), From: v.Get("from"), To: v.Get("to"), After: v.Get("after")}
	var errs [4]error
	q.Deleted, errs[0] = boolParam(r, "deleted")
	q.Reverse, errs[1] = boolParam(r, "reverse")
	q.KeysOnly, errs[2] = boolParam(r, "keys_only")
	if v.Has("limit") {
		if q.Limit, errs[3] = strconv.Atoi(v.Get("limit")); errs[3] != nil {
			errs[3] = fmt.Errorf("%w: limit is a whole number, not %.40q", ErrBadRequest, v.Get("limit"))
		}
	}
	return q, errors.Join(errs[:]...)
}

// valuesOf names only what is set: nodes refuse parameters that they do not know.
func valuesOf(q kv.Query) url.Values {
	v := url.Values{"key": {q.Key}}
	for name, text := range map[string]string{"value": q.Value, "json_key": q.JSONKey, "prefix": q.Prefix, "from": q.From, "to": q.To, "after": q.After} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, isSet := range map[string]bool{"deleted": q.Deleted, "reverse": q.Reverse, "keys_only": q.KeysOnly} {
		if isSet {
			v.Set(name, "true")
		}
	}
	if q.Limit != 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	return v
}

// PrefixGlob returns the glob of the keys that begin with these bytes.
func PrefixGlob(prefix string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(prefix) + "*"
}
