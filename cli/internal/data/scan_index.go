package data

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// indexDescription is the part of the help of scan that is about indexes.
const indexDescription = "With --index, entries come in the order of that field, and --equal, --from and --to take values " +
	`of the field. Each is read as JSON if it is null, a boolean, a number or a quoted string, as in '"42"', and ` +
	"otherwise as a string. KEYPATTERN and --prefix still select keys.\n\n" +
	"An index sorts null first, then false, true, numbers and strings. So --from 18 without --to also finds all strings. Strings are " +
	"sorted by their first 256 bytes only, but --equal compares them whole. --equal refuses null, which is usually a missing value: --to false selects the nulls."

// withIndex applies --index to a query, whose From and To are then values of the field. An empty
// bound leaves the range open, as it does for keys.
func withIndex(c *cli.Context, q kv.Query) (kv.Query, error) {
	switch {
	case !c.IsSet("index") && c.IsSet("equal"):
		return q, shell.Usagef("--equal selects a value of an indexed field: add --index FIELD")
	case !c.IsSet("index"):
		return q, nil
	case c.IsSet("equal") && q.From+q.To != "":
		return q, shell.Usagef("give --equal for one value or --from and --to for a range, not both")
	}
	q.Index.Field = c.String("index")
	if c.IsSet("equal") {
		q.Index.Equal = jsonindex.ParseScalar(c.String("equal"))
	}
	if q.From != "" {
		q.Index.From = jsonindex.ParseScalar(q.From)
	}
	if q.To != "" {
		q.Index.To = jsonindex.ParseScalar(q.To)
	}
	q.From, q.To = "", ""
	q.Index = jsonindex.OrListing(q.Index)
	return q, jsonindex.CheckEqual(q.Index)
}

// noteKeyFilter follows a scan of an index that has found nothing. It points out a filter on keys
// that was probably meant for the field.
func (sh *commands) noteKeyFilter(q kv.Query) {
	if q.Index.Field == "" || q.Index != (kv.IndexQuery{Field: q.Index.Field, From: kv.Null{}}) || q.After != "" {
		return
	}
	switch {
	case q.Prefix != "":
		sh.Notef("nothing was found: --prefix selects keys, even with --index; give a range of the field with --from and --to")
	case q.Key != "" && q.Key != "*":
		sh.Notef("nothing was found: %s was used as the key pattern; give a value of the field with --equal", shell.Quoted(q.Key))
	}
}

// noteUnquoted follows a query that has found nothing. If one of its index values was not read as a
// string, it says how to ask for the string.
func (sh *commands) noteUnquoted(q kv.Query) {
	for _, value := range []any{q.Index.Equal, q.Index.From, q.Index.To} {
		if _, isString := value.(string); isString || value == nil || value == (kv.Null{}) || q.After != "" {
			continue
		}
		if text, err := jsonindex.FormatScalar(value); err == nil {
			sh.Notef(`nothing was found, and %s was read as JSON: if the field is a string, write '"%[1]s"'`, shell.Truncate(text))
			return
		}
	}
}
