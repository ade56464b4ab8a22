package rest

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// ttlOption is the time to live of a write, if it names one.
func ttlOption(r *http.Request) ([]kv.WriteOption, error) {
	if !hasParam(r, "ttl") {
		return nil, nil
	}
	ttl, err := ttlParam(r)
	if err != nil {
		return nil, err
	}
	return []kv.WriteOption{kv.WithTTL(ttl)}, nil
}

// ttlParam refuses an empty time: a variable that nobody has set must not keep a key for good.
func ttlParam(r *http.Request) (time.Duration, error) {
	ttl, _ := param(r, "ttl")
	if ttl == "" {
		return 0, fmt.Errorf("%w; give it in the query, as in ttl=30m", kv.ErrBadTTL)
	}
	return kv.TTL(ttl).Duration()
}

// expiresParam is the moment at which a value is to end; zero when the request names none.
func expiresParam(r *http.Request) (time.Time, error) {
	expires, isGiven := param(r, "expires")
	switch {
	case !isGiven:
		return time.Time{}, nil
	case hasParam(r, "ttl"):
		return time.Time{}, fmt.Errorf("%w: give ttl or expires, not both", ErrBadRequest)
	}
	expiry, err := time.Parse(time.RFC3339, strings.ReplaceAll(expires, " ", "+")) // in a query + stands for a space
	if err != nil || expiry.IsZero() {
		return time.Time{}, fmt.Errorf("%w: expires is a moment such as 2030-01-31T12:00:00Z, not %.40q", ErrBadRequest, expires)
	}
	return expiry, nil
}

// checkExpiry refuses an entry to be written whose end is unclear.
func checkExpiry(e kv.Entry) error {
	switch {
	case e.Expires.IsZero() && e.TTL != 0:
		return fmt.Errorf("%w: key %.64q has ttl_ms without expires: it only tells what was left at a read; leave it out, and write with a ttl (?ttl=60 over HTTP, --ttl 60)", ErrBadRequest, e.Key)
	case !e.Expires.IsZero() && e.Persistent:
		return fmt.Errorf("%w: key %.64q: give expires or persistent, not both", ErrBadRequest, e.Key)
	}
	return nil
}

// inheritExpiry gives the moment of an entry to those of its siblings that have none.
func inheritExpiry(e kv.Entry) {
	for i, v := range e.Siblings {
		if v.Expires.IsZero() && !v.Deleted {
			e.Siblings[i].Expires = e.Expires
		}
	}
}

// timeLeft is that of a version, by the cluster's clock. Only an entry that ends tells what that clock says.
func timeLeft(e kv.Entry, v kv.Version) time.Duration {
	if e.Expires.IsZero() || v.Expires.IsZero() {
		return 0
	}
	return max(v.Expires.Sub(e.Expires.Add(-e.TTL)), 0)
}
