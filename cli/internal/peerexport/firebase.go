package peerexport

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

const (
	notedLeaf = "values that are not objects, and so became keys of their own (if they are the fields of documents, " +
		"delete those keys, and import again with a lower --key-depth)"
	notedNull     = "skipped null values, which Firebase does not store"
	notedPriority = "documents whose priority stays in the field .priority"
)

var (
	errFirestore = errors.New("the file is from Firestore, whose subcollections and types --format firebase does not read: " +
		"save each collection as a list of plain objects with their IDs, and import that with --records")
	errPriority = errors.New("the file has a priority that would change a key or wrap a value: " +
		"export with the REST API and without format=export, after copying the priorities that you need into fields")
	errRules   = errors.New("a name begins with '.', as in security rules: export the data instead, or for other JSON, use --format object")
	errShallow = errors.New("every value is true, as in a response to shallow=true: export without that, or add --key-depth 1 if these are the data")
)

// These match what the exporters of Firestore write.
var (
	// reservedField is from node-firestore-import-export or Firefoo.
	reservedField = regexp.MustCompile(`"__(collections|datatype|time|ref)__"\s*:`)
	// subCollection is from firestore-export-import.
	subCollection = regexp.MustCompile(`"subCollection"\s*:\s*\{\s*"[^"/]+/[^"/]+/`)
	// firefooHeader and restDocument are at the start of a file.
	firefooHeader = regexp.MustCompile(`^\s*\{\s*"meta"\s*:\s*\{[^{}]*"app"\s*:\s*"firefoo"`)
	restDocument  = regexp.MustCompile(`"name"\s*:\s*"projects/[^"/]+/databases/[^"/]+/documents/[^"]+"\s*,\s*"(fields|createTime|updateTime)"`)
)

// wrappedValue matches a value with a priority, which format=export writes as {".value":7,".priority":1}.
var wrappedValue = regexp.MustCompile(`"\.value"\s*:`)

// checkFirebaseHead refuses a file before any of it is stored, if its start shows the reason.
func (r *Reader) checkFirebaseHead(head []byte) error {
	if err := CheckTree(head); err != nil {
		return err
	}
	switch {
	case firefooHeader.Match(head), restDocument.Match(head):
		return errFirestore
	case r.KeyDepth > 1 && isShallow(head):
		return errShallow
	}
	return checkFirebaseText(head)
}

// isShallow reports whether a text begins with an object whose members are all true.
func isShallow(head []byte) (isAllTrue bool) {
	for m, err := range jsonstream.Members(bytes.NewReader(head), HeadBytes) {
		if err != nil {
			return isAllTrue && len(head) == HeadBytes // the head ends within a member
		}
		if isAllTrue = string(m.Raw) == "true"; !isAllTrue {
			break
		}
	}
	return isAllTrue
}

func checkFirebaseText(text []byte) error {
	switch {
	case reservedField.Match(text), subCollection.Match(text):
		return errFirestore
	case wrappedValue.Match(text):
		return errPriority
	}
	return nil
}

// checkFirebaseName refuses a name that must not become part of a key.
func checkFirebaseName(name string) error {
	switch {
	case name == "__collections__", name == "__datatype__":
		return errFirestore
	case name == ".priority", name == ".value":
		return errPriority
	case name == ".read", name == ".write", name == ".validate", name == ".indexOn":
		return errRules
	case strings.Contains(name, "/"):
		return fmt.Errorf("the name %.80q contains '/', which Firebase does not allow: for other JSON, use --format object", name)
	}
	return nil
}

// fromFirebase makes the path of a node its key, as in recipes/r1.
func (r *Reader) fromFirebase(n jsonstream.Node) (Document, error) {
	for _, name := range n.Path {
		if err := checkFirebaseName(name); err != nil {
			return Document{}, err
		}
	}
	if err := checkFirebaseText(n.Raw); err != nil {
		return Document{}, err
	}
	key := strings.Join(n.Path, "/")
	switch isNull := string(n.Raw) == "null"; {
	case isNull && (n.IsElement || len(n.Path) == 0):
		// An empty database is null, and children named 1 and 3 are exported as [null,A,null,B].
		return Document{}, nil
	case isNull:
		r.note(notedNull, key)
		return Document{}, nil
	case len(n.Path) == 0:
		return Document{}, errors.New("the file is a single value, and not a tree: export its parent instead")
	case !isObject(n.Raw):
		r.note(notedLeaf, key)
	case bytes.Contains(n.Raw, []byte(`".priority":`)):
		r.note(notedPriority, key)
	}
	return Document{Key: key, Value: n.Raw}, nil
}
