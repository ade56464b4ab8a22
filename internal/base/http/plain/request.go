package plain

import (
	"bytes"
	"net/http"
	"net/url"
	"strings"
)

// Resembles reports whether a request that net/http has parsed could have been plain.
func Resembles(r *http.Request) bool {
	return isMethod(r.Method) && r.Proto == "HTTP/1.1" && !r.Close && r.ContentLength >= 0 && r.ContentLength < MaxBytes
}

func isMethod(s string) bool {
	return s == http.MethodGet || s == http.MethodPut || s == http.MethodDelete || s == http.MethodPost
}

// requestParser parses the requests of one connection, reusing one http.Request.
type requestParser struct {
	request *http.Request
	url     url.URL
	// lines holds the header lines that were parsed last. Most clients repeat them, which saves
	// parsing them again.
	lines string
}

// parse parses the request at the start of the input, and returns its size. isPlain is false if the
// request has to be left to net/http.
func (p *requestParser) parse(in []byte) (size int, isPlain bool) {
	head, rest, isWhole := bytes.Cut(in, []byte(headEnd))
	line, lines, hasFields := bytes.Cut(head, []byte(lineEnd))
	if !isWhole || !hasFields || !p.parseLine(string(line)) {
		return 0, false
	}
	if string(lines) != p.lines && !p.parseFields(string(lines)) {
		return 0, false
	}
	length := int(p.request.ContentLength)
	if length > len(rest) {
		return 0, false
	}
	p.request.Body = http.NoBody
	if length > 0 {
		p.request.Body = newWholeBody(rest[:length])
	}
	return len(head) + len(headEnd) + length, true
}

func (p *requestParser) parseLine(line string) (isPlain bool) {
	method, rest, _ := strings.Cut(line, " ")
	target, ok := strings.CutSuffix(rest, " HTTP/1.1")
	if !ok || !isMethod(method) || !isTarget(target) {
		return false
	}
	if path, query, _ := strings.Cut(target, "?"); isWord(path, "/-_.~:@,=") {
		// Such a path is the same with and without escaping.
		p.url = url.URL{Path: path, RawQuery: query, ForceQuery: len(target) == len(path)+1}
		p.request.Method, p.request.RequestURI, p.request.URL = method, target, &p.url
		return true
	}
	u, err := url.ParseRequestURI(target)
	p.request.Method, p.request.RequestURI, p.request.URL = method, target, u
	return err == nil
}

func (p *requestParser) parseFields(lines string) (isPlain bool) {
	header := http.Header{}
	length, isPlain := scanFields(lines, func(name, value string) { header[name] = append(header[name], value) })
	hosts := header["Host"]
	if !isPlain || len(hosts) != 1 || !isHost(hosts[0]) {
		return false
	}
	delete(header, "Host")
	p.lines = lines
	p.request.Header, p.request.Host, p.request.ContentLength = header, hosts[0], int64(max(length, 0))
	return true
}
