package jwtclaims_test

import (
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
)

func subjectOf(claims string) string {
	subject, _ := jwtclaims.Subject("e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln")
	return subject
}

func TestOnlyARenewedTokenHasTheSameSubject(t *testing.T) {
	t.Parallel()
	first := subjectOf(`{"iss":"i","sub":"anna","aud":["a","b"],"exp":1}`)
	require.NotEmpty(t, first)
	require.Equal(t, first, subjectOf(`{"exp":2,"aud":["b","a"],"sub":"anna","iss":"i","teams":[7]}`))
	require.NotEqual(t, subjectOf(`{"iss":"i","sub":9007199254740993}`), subjectOf(`{"iss":"i","sub":9007199254740992}`))
	for _, other := range []string{
		`{"iss":"i","sub":"ben","aud":["a","b"]}`, `{"iss":"j","sub":"anna","aud":["a","b"]}`, `{"iss":"i","sub":"anna","aud":"a"}`,
		`{"iss":"ia","sub":"nna","aud":["a","b"]}`, `{"iss":"i","sub":"ben","SUB":"anna","aud":["a","b"]}`,
	} {
		require.NotContains(t, []string{"", first}, subjectOf(other), other)
	}
	for _, without := range []string{`{"iss":"i"}`, `{"sub":"anna"}`, `{"iss":"i","sub":""}`, `{"iss":"i","sub":null}`, `[]`} {
		require.Empty(t, subjectOf(without), without)
	}
}
