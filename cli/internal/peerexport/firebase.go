package peerexport

import (
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

const (
	notedLeaf = "values that are not objects, and so became keys of their own (if they are the fields of documents, " +
		"delete those keys, and import again with a lower --key-depth)"
	notedNull = "skipped null values, which Firebase does not store"
)

// fromFirebase makes the path of a node its key, as in recipes/r1.
func (r *Reader) fromFirebase(n jsonstream.Node) (Document, error) {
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
	case strings.Count(key, "/") >= len(n.Path):
		return Document{}, fmt.Errorf("a name in %.80q contains '/', which Firebase does not allow: for other JSON, use --format object", key)
	case !isObject(n.Raw):
		r.note(notedLeaf, key)
	}
	return Document{Key: key, Value: n.Raw}, nil
}
