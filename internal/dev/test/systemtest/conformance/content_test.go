package conformance_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

func contentVerbs() []verb {
	long, apple := strings.Repeat("x", 200), fmt.Sprintf("%x", sha256.Sum256([]byte("apple")))
	return []verb{{
		name: "write a value from a stream", method: "PutFrom", after: "a=apple b=berry c=cherry n=41",
		library: func(f *fixture) (any, error) { return f.node.PutFrom(f.ctx, f.table, "c", strings.NewReader("cherry")) },
		http: func(f *fixture) (any, error) {
			return f.client.PutFrom(f.ctx, f.table, "c", strings.NewReader("cherry"))
		},
	}, {
		name: "read a value as a stream", method: "OpenValue", want: "^" + long + "$",
		prepare: func(f *fixture) error { return f.node.Set(f.ctx, f.table, "c", []byte(long)) },
		shared: func(f *fixture, s store) (any, error) {
			from, err := s.OpenValue(f.ctx, f.table, "c")
			if err != nil {
				return nil, err
			}
			value, err := io.ReadAll(from)
			return string(value), errors.Join(err, from.Close())
		},
	}, {
		name: "read one sibling as a stream", method: "OpenSibling", want: "^apple$",
		shared: func(f *fixture, s store) (any, error) {
			e, err := f.node.Get(f.ctx, f.table, "a")
			if err != nil {
				return nil, err
			}
			from, err := s.OpenSibling(f.ctx, f.table, "a", e.Siblings[0].Dot)
			if err != nil {
				return nil, err
			}
			value, err := io.ReadAll(from)
			return string(value), errors.Join(err, from.Close())
		},
	}, {
		name: "find keys by content hash", method: "Scan", command: "content keys $TABLE " + apple, want: `^a(=apple|\n)$`,
		shared: func(f *fixture, s store) (any, error) {
			return collect(s.Scan(f.ctx, f.table, kv.Query{Content: apple}))
		},
	}, {
		name: "find keys that lack copies", method: "CheckContent", command: "content check $TABLE", want: "NumLacking:0|no copy is missing",
		shared: func(f *fixture, s store) (any, error) { return s.CheckContent(f.ctx, f.table) },
	}, {
		name: "verify all copies", method: "VerifyContent", command: "content check $TABLE --verify", want: "NumLacking:0|no copy is missing",
		shared: func(f *fixture, s store) (any, error) { return s.VerifyContent(f.ctx, f.table) },
	}}
}
