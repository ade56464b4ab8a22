package userlimit_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
)

func TestOnlyAnOperatorsAdviceIsRemoved(t *testing.T) {
	for _, c := range [][2]string{
		{"no such table: create it with 'kvnode table create'", "no such table"},
		{"full (at a): delete keys, drop a table, or raise --max-memory there", "full (at a): delete keys"},
		{"replaced: run 'kvnode table alter t --accept-old-writes', or discard the write", "replaced: discard the write"},
		{"unknown (--forget-devices-after): look at the key, and retry or discard the write", "unknown: look at the key, and retry or discard the write"},
		{"busy: nothing was written; bring the absent members back, or see 'kvnode cluster health'", "busy: nothing was written"},
		{"no history: if it is a table of documents, start one with 'kvnode table alter'", "no history"},
		{"missing: run 'kvnode restore' or, only if there have never been spaces, run 'kvnode table create'", "missing"},
		{"unknown (--flag): if the key has the edit, discard the write", "unknown: if the key has the edit, discard the write"},
		{"late: if a member is down, bring it back or forget it", "late"},
		{`bad: key "a, --b \" 'kvnode x'" is long`, `bad: key "a, --b \" 'kvnode x'" is long`},
	} {
		require.Equal(t, c[1], userlimit.WithoutOperatorAdvice(c[0]))
	}
}

func TestEveryLimitOfTheUsersFileIsCounted(t *testing.T) {
	var r userlimit.Refusals
	r.Count(`no key "(streams)"`)
	for _, field := range reflect.VisibleFields(reflect.TypeFor[access.Limits]()) {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		r.Count("too much (" + name + ")")
		require.EqualValues(t, 1, r.ByLimit()[name], name)
	}
}
