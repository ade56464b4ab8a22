// Command document is a conflict handler for JSON documents: a three-way merge, field by field,
// against the version that all sides changed.
package main

import (
	"errors"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
)

func init() {
	sdk.Handle(mergeDocuments)
	// Every call starts from the state after initialisation. Growing the heap now makes calls
	// faster.
	mergeDocuments(sdk.NewConflict("", `{"a":[1,"b"]}`, `{"c":null}`).WithBase(`{"d":true}`))
}

func main() {}

// unknownBase is the error message that users see with the unresolved versions.
const unknownBase = "the version that all sides had before is not known, so nobody can tell what each side has changed or removed: " +
	"choose a version, or write the merged document"

// mergeDocuments keeps each side's changes. If two sides changed the same field, objects are
// merged, an edit wins over a removal, and otherwise the newest value wins. If the base is unknown,
// it decides only if all sides are equal.
func mergeDocuments(c sdk.Conflict) sdk.Verdict {
	if c.Size() > maxBytes || len(c.Versions) > maxVersions {
		return sdk.Fail("more than 16 KiB, or 32 versions, are too much to merge")
	}
	base, isKnown := before(c)
	versions := make([]node, len(c.Versions))
	for i, v := range c.Versions {
		if v.Deleted {
			continue
		}
		var err error
		if versions[i], err = parse(v.Value); err != nil {
			return sdk.Fail("version " + strconv.Itoa(i) + " is no JSON: " + err.Error())
		}
	}
	if !isKnown {
		return newestOfSame(versions)
	}
	merged := merge(base, versions)
	if merged.isAbsent() {
		return sdk.Delete()
	}
	return sdk.Set(merged)
}

// newestOfSame picks the newest version if all are equal, and otherwise fails.
func newestOfSame(versions []node) sdk.Verdict {
	newest := len(versions) - 1
	if slices.ContainsFunc(versions, func(n node) bool { return !n.same(versions[newest]) }) {
		return sdk.Fail(unknownBase)
	}
	return sdk.Pick(newest)
}

// before returns the common base, and whether it is known. A base that is new, deleted or not JSON
// has no fields.
func before(c sdk.Conflict) (base node, isKnown bool) {
	if c.Base == nil || c.Base.Deleted {
		return nil, c.Base != nil || c.New
	}
	base, err := parse(c.Base.Value)
	return base, !errors.Is(err, errDeep)
}
