package login_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/device/login"
)

const noQueue = -1

type start struct {
	login    login.Login
	queue    int
	question login.Question
}

func token(hash, user string) login.Login { return login.Login{TokenHash: hash, User: user} }

func confirmed(hash, user string) login.Login {
	return login.Login{TokenHash: hash, User: user, IsConfirmed: true}
}

func TestEachLoginSelectsItsUsersQueue(t *testing.T) {
	t.Parallel()
	for name, starts := range map[string][]start{
		"tokens without names": {
			{token("a1", ""), 0, login.Optional},
			{confirmed("a1", "ann"), 0, login.Answered},
			{token("b1", ""), noQueue, login.Required},
			{confirmed("b1", "bob"), 1, login.Answered},
			{token("a1", ""), 0, login.Answered},
			{token("a2", ""), noQueue, login.Required},
			{confirmed("a2", "ann"), 0, login.Answered},
		},
		"tokens with names": {
			{token("a1", "ann"), 0, login.Answered},
			{token("a2", "ann"), 0, login.Required},
			{token("b1", "bob"), noQueue, login.Required},
		},
		"a token with another user's name": {
			{token("a1", "ann"), 0, login.Answered},
			{token("b1", "ann"), 0, login.Required},
			{confirmed("b1", "bob"), 1, login.Answered},
			{token("b1", "ann"), 1, login.Answered},
		},
		"a first token that no node has named": {
			{token("a1", ""), 0, login.Optional},
			{confirmed("b1", "bob"), 1, login.Answered},
			{token("a1", ""), 0, login.Optional},
		},
		"passwords, and no login": {
			{login.Login{}, 0, login.Answered},
			{login.Login{User: "ann"}, 0, login.Answered},
			{login.Login{}, 1, login.Answered},
			{login.Login{User: "bob"}, 2, login.Answered},
			{confirmed("a1", "ann"), 0, login.Answered},
			{login.Login{}, 1, login.Answered},
		},
		"a cluster without users": {
			{token("x", ""), 0, login.Optional},
			{confirmed("y", ""), 0, login.Answered},
		},
	} {
		table := login.Initial()
		for i, want := range starts {
			var e *login.Entry
			table, e = table.Select(want.login)
			got := start{want.login, noQueue, login.QuestionOf(want.login, e)}
			if e != nil {
				got.queue = int(e.Queue)
			}
			require.Equal(t, want, got, "%s, start %d", name, i)
		}
	}
}

func TestTableForgetsOnlyOldTokensAndUsersWithoutWrites(t *testing.T) {
	t.Parallel()
	table := login.Initial()
	for i := range 400 {
		table, _ = table.Select(confirmed(fmt.Sprint("token", i), fmt.Sprint("user", i/10)))
		table = table.Pruned(func(e login.Entry) bool { return e.User == "user1" })
	}
	require.Len(t, table.Entries, 16)
	require.Equal(t, login.Entry{ID: 1, Queue: 1, User: "user1", Tokens: []string{"token16", "token17", "token18", "token19"}}, table.Entries[0])
	require.Equal(t, "user25", table.Entries[1].User)
}
