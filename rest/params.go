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
	if raw == "" || isPlainQuery(raw, known) {
		return nil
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

// isPlainQuery recognises the usual good query without making a map of it.
func isPlainQuery(raw string, known []string) bool {
	var seen uint64
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		i := slices.Index(known, name)
		if _, err := url.QueryUnescape(value); err != nil || i < 0 || seen&(1<<i) != 0 || strings.Contains(value, ";") {
			return false
		}
		seen |= 1 << i
	}
	return true
}

// refuseEmptyParams refuses those of the parameters that are given without a value.
func refuseEmptyParams(r *http.Request, names ...string) error {
	for _, name := range names {
		if value, isGiven := param(r, name); isGiven && value == "" {
			return fmt.Errorf("%w: %s is empty: give it a value, or leave it out", ErrBadRequest, name)
		}
	}
	return nil
}

// boolParam reads a parameter that is true or false; absent is false.
func boolParam(r *http.Request, name string) (bool, error) {
	switch value, isGiven := param(r, name); {
	case !isGiven:
		return false, nil
	case value == "":
		return false, fmt.Errorf("%w: %s has no value: write %s=true", ErrBadRequest, name, name)
	case value == "true", value == "false":
		return value == "true", nil
	default:
		return false, fmt.Errorf("%w: %s is true or false, not %q", ErrBadRequest, name, value)
	}
}

// uintParam reads a parameter that is a whole number from 0; absent is 0.
func uintParam(r *http.Request, name string) (uint64, error) {
	value, isGiven := param(r, name)
	if !isGiven {
		return 0, nil
	}
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %s is a whole number from 0, not %q", ErrBadRequest, name, value)
	}
	return n, nil
}
