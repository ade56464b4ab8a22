package access_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"github.com/kvnode/kvnode/internal/users/access"
)

const root = "users:\n  - {name: root, certificate: true, admin: ['*']}\n"

// open returns a guard with root and one more user, and a function that replaces that user.
func open(tb testing.TB, fields string) (g *access.Guard, reload func(fields string) error) {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "users.yaml")
	write := func(fields string) { require.NoError(tb, os.WriteFile(path, []byte(root+"  - {"+fields+"}\n"), 0o600)) }
	write(fields)
	g, err := access.Open(path)
	require.NoError(tb, err)
	return g, func(fields string) error {
		write(fields)
		return g.Reload()
	}
}

func cheapHash(tb testing.TB, password string) string {
	tb.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	require.NoError(tb, err)
	return string(hash)
}

func login(t *testing.T, g *access.Guard, c access.Credentials) access.Session {
	t.Helper()
	s, err := g.Login(t.Context(), c)
	require.NoError(t, err)
	return s
}

func TestARoleIncludesTheLesserOnesOnItsOwnTables(t *testing.T) {
	t.Parallel()
	g, _ := open(t, "name: anna, certificate: true, read: [prices, '?'], write: ['carts*'], admin: ['tmp[0-9]']")
	anna := login(t, g, access.Credentials{Certified: "anna"})
	for table, most := range map[string]access.Role{
		"prices": access.Read, "carts": access.Write, "carts.eu": access.Write, "tmp1": access.Admin, "tmp12": 0, "Prices": 0, "": 0,
	} {
		for _, role := range access.Roles() {
			require.Equal(t, role <= most, anna.Check(access.On(role, table)) == nil, "%s on %q", role, table)
		}
	}
	for _, right := range []access.Right{
		{}, access.Everywhere(access.Read), access.On(access.Read), access.On(access.Read, "prices", "payroll"), access.On(0, "prices"), access.Metrics(),
	} {
		require.ErrorIs(t, anna.Check(right), access.ErrForbidden, right)
	}
}

func TestWithoutUsersAllIsAllowedAndWithoutALoginNothing(t *testing.T) {
	t.Parallel()
	require.NoError(t, login(t, nil, access.Credentials{}).Check(access.Everywhere(access.Admin)))
	require.ErrorIs(t, access.Session{}.Check(access.AnyUser()), access.ErrUnauthenticated)
}

func TestOnlyOwnCredentialsLogIn(t *testing.T) {
	t.Parallel()
	token, hash := access.NewToken()
	password := strings.Repeat("ü", access.MaxPasswordBytes/2)
	g, _ := open(t, fmt.Sprintf("name: anna, password: %q, tokens: [%q]", cheapHash(t, password), hash))
	for _, c := range []access.Credentials{{Token: token}, {User: "anna", Password: password}, {User: "anna", Password: token}} {
		require.Equal(t, "anna", login(t, g, c).Name())
	}
	for _, c := range []access.Credentials{
		{},
		{Token: hash},
		{User: "anna"},
		{User: "anna", Password: password + "more"},
		{Certified: "anna"},
		{Token: "wrong", Certified: "root"},
		{User: "root"},
		{User: "root", Password: password},
		{User: "root", Password: token},
		{User: "nobody", Password: password},
	} {
		_, err := g.Login(t.Context(), c)
		require.ErrorIs(t, err, access.ErrUnauthenticated, c)
	}
}

func TestAReloadTellsExactlyThoseWhoLose(t *testing.T) {
	t.Parallel()
	anna := fmt.Sprintf("name: anna, password: %q", cheapHash(t, "old"))
	g, reload := open(t, anna+", read: [a, b, c]")
	old := access.Credentials{User: "anna", Password: "old"}
	s, lost := login(t, g, old), map[string]error{}
	hold := func(table string) func() {
		return s.OnLoss(access.On(access.Read, table), func(err error) { lost[table] = err })
	}
	hold("a")
	hold("b")
	hold("c")()

	before := g.Fingerprint()
	require.ErrorContains(t, reload(anna+", reed: [a]"), "line 3")
	require.Equal(t, before, g.Fingerprint())
	require.Empty(t, lost)

	require.NoError(t, reload(anna+", read: [a]"))
	require.NotEqual(t, before, g.Fingerprint())
	require.Len(t, lost, 1)
	require.ErrorIs(t, lost["b"], access.ErrForbidden)
	hold("c")
	require.ErrorIs(t, lost["c"], access.ErrForbidden, "a reload may come between the check and the hold")

	require.NoError(t, reload(fmt.Sprintf("name: anna, password: %q, read: [a]", cheapHash(t, "new"))))
	require.ErrorIs(t, lost["a"], access.ErrUnauthenticated)
	_, err := g.Login(t.Context(), old)
	require.ErrorIs(t, err, access.ErrUnauthenticated)
}

func TestThereIsAlwaysAnAdmin(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "users.yaml")
	for _, text := range []string{"", "# none\n", "users:", "users: [{name: a, admin: ['*']}]", "users: [{name: a, certificate: true, admin: [t], write: ['*']}]"} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := access.Open(path)
		require.ErrorContains(t, err, "there has to be an admin", text)
	}
}

func TestEachUserHasARateOfTheirOwn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, _ := open(t, "name: anna, certificate: true, requests_per_second: 3")
		count := func(name string) error { return login(t, g, access.Credentials{Certified: name}).Count() }
		for range 2 {
			for range 3 {
				require.NoError(t, count("anna"))
			}
			require.ErrorIs(t, count("anna"), access.ErrTooManyRequests)
			require.NoError(t, count("root"))
			<-time.After(time.Second)
		}
	})
}

func FuzzLogin(f *testing.F) {
	anna := fmt.Sprintf("name: anna, password: %q", cheapHash(f, "right"))
	f.Add("anna", "right", "")
	f.Add("anna", "right\x00right", "") // bcrypt repeats a password with NUL between
	f.Add("root", "", "kvn_")
	f.Fuzz(func(t *testing.T, user, password, token string) {
		g, _ := open(t, anna) // a shared guard would throttle the right password after many wrong ones
		s, _ := g.Login(t.Context(), access.Credentials{User: user, Password: password, Token: token, From: password})
		require.Equal(t, user == "anna" && password == "right" && token == "", s.Check(access.AnyUser()) == nil)
	})
}

func BenchmarkLogin(b *testing.B) {
	token, tokenHash := access.NewToken()
	hash, err := access.HashPassword("right")
	require.NoError(b, err)
	g, _ := open(b, fmt.Sprintf("name: anna, password: %q, tokens: [%q], read: ['carts*']", hash, tokenHash))
	for name, c := range map[string]access.Credentials{"token": {Token: token}, "password": {User: "anna", Password: "right"}} {
		b.Run(name, func(b *testing.B) {
			_, err := g.Login(b.Context(), c)
			require.NoError(b, err)
			for b.Loop() {
				if s, _ := g.Login(b.Context(), c); s.Check(access.On(access.Read, "carts")) != nil {
					b.Fatal("refused")
				}
			}
		})
	}
}
