package value_test

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// changed returns a copy of a value after some changes: "=5" sets it, "+1" and "+0.5" add, and "x" deletes.
func changed(v value.Value, by value.Author, changes string) value.Value {
	v = value.Decode(v.Encode())
	for change := range strings.FieldsSeq(changes) {
		by.Stamp++
		n, notInteger := strconv.ParseInt(change[1:], 10, 64)
		switch {
		case change == "x":
			v = value.Deleted()
		case change[0] == '=':
			v = value.Decode(value.Stored{Bytes: []byte(change[1:]), Stamp: by.Stamp})
		case notInteger == nil:
			v.Add(by, n)
		default:
			v.CountTo(by, new(big.Float).Add(v.Float(), value.ParseFloat([]byte(change[1:]))))
		}
	}
	return v
}

func TestIncrementsAreAddedToTheNumberOfTheOtherSide(t *testing.T) {
	for _, row := range []struct{ base, older, newer, want string }{
		{"=1", "+1", "+1", "1 3 []"},
		{"+5", "+2", "+-1", "5 6 []"},
		{"=1.5", "+0.25", "+0.25", "1.5 2 []"},
		{"=1", "+1", "=10", "1 11 []"},
		{"=1", "=10 +1", "+1", "1 12 []"},
		{"=1", "=2", "=2", "2 2 []"},
		{"=1", "+1", "=many", "2 many []"},
		{"=1", "+1", "", "2 1 []"},
		{"=1", "=10 +1", "=20", "11 20 []"},
		{"+9", "=0 +3", "x +4", "3 4 []"},
		{"+9", "=0 +1", "=0 +1", `1 1 ["/a~1b"]`},
	} {
		author := func(n uint64) value.Author { return value.Author{Origin: 10 + n, Stamp: clock.Timestamp(100 * n)} }
		base := changed(value.Value{}, author(1), row.base)
		keys := [3]value.Value{changed(base, author(2), row.older), changed(base, author(3), row.newer), base}
		var hashes [3]value.Value
		for i := range keys {
			hashes[i].SetField(author(4), value.Hash, []byte("a/b"), keys[i])
		}
		unadded := value.AddIncrements(&hashes[0], &hashes[1], &hashes[2])
		older, newer := hashes[0].Field([]byte("a/b")), hashes[1].Field([]byte("a/b"))
		require.Equal(t, row.want, fmt.Sprintf("%s %s %q", older.Text(), newer.Text(), unadded), "field %+v", row)
		unadded = value.AddIncrements(&keys[0], &keys[1], &keys[2])
		require.Equal(t, strings.Replace(row.want, "/a~1b", "", 1), fmt.Sprintf("%s %s %q", keys[0].Text(), keys[1].Text(), unadded), "key %+v", row)
	}
}
