package peerexport

// Any JSON is a valid tree, and CouchDB's rows are valid entries. So a file that is read in the wrong format, or that has a
// server's refusal instead of data, would be imported without an error. This file recognizes such files by their start.

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

// HeadBytes is how much of a file the functions need that examine its start.
const HeadBytes = 4096

var (
	couchDBRows     = regexp.MustCompile(`^\s*\{\s*"(total_rows|offset)"\s*:|"value"\s*:\s*\{\s*"rev"\s*:|"_rev"\s*:`)
	mongoDBDocument = regexp.MustCompile(`^[\s\[]*\{\s*"_id"\s*:|"\$oid"\s*:`)

	// These two are stricter, because a tree may well contain documents that came from either database.
	surelyCouchDB = regexp.MustCompile(`^\s*\{\s*"total_rows"\s*:[^\[]*"rows"\s*:\s*\[|"value"\s*:\s*\{\s*"rev"\s*:\s*"\d+-`)
	surelyMongoDB = regexp.MustCompile(`^[\s\[]*\{\s*"_id"\s*:\s*\{\s*"\$`)
)

// Recognize returns the format that the start of a text seems to have, or "". Firebase's export looks like any other JSON.
func Recognize(head []byte) string {
	switch {
	case couchDBRows.Match(head):
		return CouchDB
	case mongoDBDocument.Match(head):
		return MongoDB
	}
	return ""
}

// CheckTree returns an error if the start of a text shows that its members are not keys with their values.
func CheckTree(head []byte) error {
	switch {
	case surelyCouchDB.Match(head):
		return errors.New("the file has the rows of CouchDB: import it with --format couchdb")
	case surelyMongoDB.Match(head):
		return errors.New("the file has the documents of MongoDB: import it with --format mongodb")
	}
	return CheckResponse(head)
}

// CheckResponse returns an error if a text is nothing but a server's error, which curl saves like any other response.
func CheckResponse(head []byte) error {
	var compact bytes.Buffer
	if json.Compact(&compact, head) != nil {
		return nil //nolint:nilerr // the text is longer than an error, or its reader will explain the syntax
	}
	body := compact.Bytes()
	if body[0] == '[' { // Google's streaming requests answer with a list, even of one error
		elements := slices.Collect(strictjson.Elements(body))
		if len(elements) != 1 {
			return nil
		}
		body = elements[0]
	}
	text, isError := stringOf(errorMessageOf(body))
	if !isError {
		return nil
	}
	return fmt.Errorf("the file has the error %.200q instead of data: correct the request or its login, and export again", text)
}

// errorMessageOf returns nil unless a response has only an error.
func errorMessageOf(body []byte) []byte {
	if _, message := pairOf(body, "code", "message"); message != nil {
		return message // from a node of kvnode
	}
	failure := memberOf(body, "error")
	switch {
	case failure == nil, !hasOnly(body, "error", "reason", "correctUrl", "error_code", "error_description"):
		return nil
	case memberOf(failure, "code") != nil:
		return memberOf(failure, "message") // from Google's APIs
	}
	return failure
}

// hasOnly reports whether all members of an object have one of the names.
func hasOnly(object []byte, names ...string) bool {
	for name := range strictjson.Members(object) {
		if !slices.Contains(names, string(name)) {
			return false
		}
	}
	return true
}
