// Package plain is the fast path for small requests on keep-alive HTTP/1.1 connections, for both
// client and server. For a small request net/http's goroutines, maps and contexts cost more than
// the store does. This package handles one with one read, one write and no extra goroutine.
//
// A message is plain if it has arrived completely, fits in MaxBytes, can be parsed in only one way,
// and uses no feature of the protocol such as chunking or Expect. The package never rejects or
// repairs a message. Anything that is not plain is handed to net/http from its first byte, so the
// two cannot disagree about where a message ends.
//
// On the server, [Hijack] takes a connection over from an http.Server, serves plain requests on it
// (hijack.go, request.go, writer.go), and gives it back at the first other request
// (hijack_return.go). On the client, [Client] keeps a pool of connections (client.go,
// client_conn.go, client_monitor.go), and pipelines concurrent reads (client_pipeline.go).
// Concurrent writes share a multiplexed connection (multiplex*.go).
package plain

import (
	"bytes"
	"io"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
)

// MaxBytes is the maximum size of a plain message, including headers and body. It is that of a TLS
// record, and larger messages rarely arrive in one piece.
const MaxBytes = 16 << 10

// UserAgent names the client.
const UserAgent = "kvnode"

const (
	lineEnd = "\r\n"
	headEnd = "\r\n\r\n"
)

// A client sends headerPipeline with the value pipelineOffer, which lets the server send several
// responses in one write, and read them from one view (see package readshare). In the response the
// server sets it to pipelineReport and the microseconds that the request cost; see Writer.cost. The
// header is hop-by-hop, so a proxy, which would forward a batch one request at a time, removes it.
const (
	headerPipeline = "Keep-Alive"
	pipelineOffer  = "kvnode-pipeline"
	pipelineReport = pipelineOffer + "="
)

// scanFields calls the function found for each header line, and returns the Content-Length, or -1
// if there is none. isPlain is false if a line is malformed or needs handling by net/http.
func scanFields(lines string, found func(name, value string)) (length int, isPlain bool) {
	length = -1
	for line := range strings.SplitSeq(lines, lineEnd) {
		name, value, ok := strings.Cut(line, ":")
		if !ok || !isWord(name, "-_") || !isPrintable(value) {
			return 0, false
		}
		name, value = http.CanonicalHeaderKey(name), strings.TrimSpace(value)
		if isForProtocol(name, value) {
			return 0, false
		}
		if name == "Content-Length" {
			n, err := strconv.ParseUint(value, 10, 16)
			if err != nil || length >= 0 {
				return 0, false
			}
			length = int(n)
		}
		found(name, value)
	}
	return length, true
}

// isForProtocol reports whether net/http would act on a header.
func isForProtocol(name, value string) bool {
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Pragma":
		return true
	case "Connection":
		return !strings.EqualFold(value, "keep-alive")
	default:
		return false
	}
}

func isHost(s string) bool { return isWord(s, ".:-_[]") }

func isTarget(s string) bool {
	return strings.HasPrefix(s, "/") && isPrintable(s) && !strings.Contains(s, " ")
}

// isWord reports whether s is not empty and has only ASCII letters, digits and the given signs.
func isWord(s, signs string) bool {
	for _, c := range []byte(s) {
		isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !isAlphanumeric && strings.IndexByte(signs, c) < 0 {
			return false
		}
	}
	return s != ""
}

func isPrintable(s string) bool {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' {
			return false
		}
	}
	return true
}

func appendAll(b []byte, parts ...string) []byte {
	for _, part := range parts {
		b = append(b, part...)
	}
	return b
}

// wholeBody is a body that has arrived completely. It does not alias the connection's buffer.
type wholeBody struct {
	bytes.Buffer

	report string // a response's headerPipeline, which its shared Header cannot hold
}

func newWholeBody(content []byte) *wholeBody {
	return &wholeBody{Buffer: *bytes.NewBuffer(bytes.Clone(content))}
}

func (*wholeBody) Close() error { return nil }

// TakeBody consumes the body of a plain message without copying it. It returns false for any other.
func TakeBody(body io.Reader) ([]byte, bool) {
	whole, ok := body.(*wholeBody)
	if !ok {
		return nil, false
	}
	return slices.Clip(whole.Next(whole.Len())), true
}

// ReadAll is io.ReadAll, but avoids copying the body of a plain message.
func ReadAll(body io.Reader) ([]byte, error) {
	if whole, ok := TakeBody(body); ok {
		return whole, nil
	}
	return io.ReadAll(body)
}

// fields is a list of header fields to write, sorted by name. For the few fields of a plain message
// a list is cheaper than a map.
type fields []field

type field struct{ name, value string }

func (f fields) with(name, value string) fields {
	f = append(f, field{name, value})
	for i := len(f) - 1; i > 0 && f[i-1].name > name; i-- {
		f[i-1], f[i] = f[i], f[i-1]
	}
	return f
}

// set is like with, but replaces the value of a field that has the name.
func (f fields) set(name, value string) fields {
	for i := range f {
		if f[i].name == name {
			f[i].value = value
			return f
		}
	}
	return f.with(name, value)
}

func (f fields) withAll(h http.Header) fields {
	for name, values := range h {
		for _, value := range values {
			f = f.with(name, value)
		}
	}
	return f
}

func (f fields) without(name string) fields {
	return slices.DeleteFunc(f, func(one field) bool { return one.name == name })
}

func (f fields) get(name string) string {
	for _, one := range f {
		if one.name == name {
			return one.value
		}
	}
	return ""
}

// appendTo encodes the fields. It replaces line breaks in values, to prevent header injection.
func (f fields) appendTo(b []byte) []byte {
	for _, one := range f {
		if strings.IndexByte(one.value, '\r') >= 0 || strings.IndexByte(one.value, '\n') >= 0 {
			one.value = strings.NewReplacer("\r", " ", "\n", " ").Replace(one.value)
		}
		b = append(append(b, one.name...), ':', ' ')
		b = append(append(b, textproto.TrimString(one.value)...), '\r', '\n')
	}
	return b
}
