package rest

import (
	"fmt"
	"net/http"
	"strings"
)

const headerLastEvent = "Last-Event-Id"

// checkHeaders refuses headers that ask for something which the route would not do. Unknown headers
// pass, since proxies add their own, unless they begin with this API's prefix.
func checkHeaders(r *http.Request, rt route) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return refuseRepeated(headerLastEvent, r.Header[headerLastEvent])
	}
	for name, lines := range r.Header {
		if err := checkWriteHeader(r, rt, name, lines); err != nil {
			return err
		}
	}
	return nil
}

func checkWriteHeader(r *http.Request, rt route, name string, lines []string) error {
	switch name {
	case headerContext, "If-Match", "If-None-Match":
		if !rt.conditional {
			return fmt.Errorf("%w: %s is for puts and deletes of one key; the conditions of a transaction are in its body", ErrBadRequest, name)
		}
		if name == headerContext { // an empty one is honoured: see conditionOf
			return refuseRepeated(name, lines)
		}
		return refuseEmpty(name, lines)
	case headerIdempotencyKey:
		if err := refuseRepeated(name, lines); err != nil {
			return err
		}
		return refuseEmpty(name, lines)
	case "If-Unmodified-Since":
		if r.Header["If-Match"] == nil { // which takes its place (RFC 9110, section 13.1.4)
			return fmt.Errorf("%w: %s is not supported: send the key's ETag as If-Match", ErrBadRequest, name)
		}
	case "Content-Range", "Range":
		return fmt.Errorf("%w: %s is not supported in a write: send the whole value", ErrBadRequest, name)
	case headerTTL, headerExpires:
		return fmt.Errorf("%w: %s is a header of answers: write with ?ttl= or ?expires=", ErrBadRequest, name)
	case headerBase, headerProxied:
	default:
		if strings.HasPrefix(name, "Kvnode-") {
			return fmt.Errorf("%w: %.64s is not a header of requests: see /v1/openapi.yaml", ErrBadRequest, name)
		}
	}
	return nil
}

func refuseRepeated(name string, lines []string) error {
	if len(lines) > 1 {
		return fmt.Errorf("%w: the header %s is given more than once", ErrBadRequest, name)
	}
	return nil
}

// refuseEmpty catches the variable that was never set.
func refuseEmpty(name string, lines []string) error {
	if strings.TrimSpace(strings.Join(lines, "")) == "" {
		return fmt.Errorf("%w: the header %s is empty: give it a value, or leave it out", ErrBadRequest, name)
	}
	return nil
}

// accepts reports whether any line of the Accept header names the media type.
func accepts(r *http.Request, mediaType string) bool {
	return strings.Contains(strings.Join(r.Header["Accept"], ","), mediaType)
}
