package rest

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// param reads one parameter of a query that has passed checkQuery, without making a map of all.
func param(r *http.Request, name string) (value string, isGiven bool) {
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		key, value, _ := strings.Cut(pair, "=")
		if key, _ = url.QueryUnescape(key); key == name {
			value, _ = url.QueryUnescape(value)
			return value, true
		}
	}
	return "", false
}

func hasParam(r *http.Request, name string) bool {
	_, isGiven := param(r, name)
	return isGiven
}

// checkQuery refuses parameters that nothing would read: a misspelt ack level must not be a weaker one.
func checkQuery(raw string, known []string) error {
	if name, _, _ := strings.Cut(raw, "="); raw == "" || slices.Contains(known, name) && !strings.ContainsAny(raw, "&;%") {
		return nil // none, or one that needs no decoding
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return fmt.Errorf("%w: query: %w", ErrBadRequest, err)
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case !slices.Contains(known, name):
			problems = append(problems, fmt.Errorf("%w: unknown query parameter %q; known here: %q", ErrBadRequest, name, known))
		case len(query[name]) > 1:
			problems = append(problems, fmt.Errorf("%w: query parameter %q is given more than once", ErrBadRequest, name))
		}
	}
	return errors.Join(problems...)
}

// boolParam reads a parameter that is true or false; absent is false.
func boolParam(r *http.Request, name string) (bool, error) {
	switch value, _ := param(r, name); value {
	case "":
		return false, nil
	case "true", "false":
		return value == "true", nil
	default:
		return false, fmt.Errorf("%w: %s is true or false, not %q", ErrBadRequest, name, value)
	}
}

// uintParam reads a parameter that is a whole number from 0; absent is 0.
func uintParam(r *http.Request, name string) (uint64, error) {
	value, _ := param(r, name)
	if value == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %s is a whole number from 0, not %q", ErrBadRequest, name, value)
	}
	return n, nil
}
