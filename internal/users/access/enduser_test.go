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

	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/issuer"
)

const onlyAdmin = "users: [{name: root, certificate: true, admin: ['*']}]\n"

// application is a node's users with one issuer.
type application struct {
	*issuertest.Issuer

	guard *access.Guard
	path  string
}

func newApplication(tb testing.TB, fields string) application {
	tb.Helper()
	app := application{Issuer: issuertest.New(tb), path: filepath.Join(tb.TempDir(), "users.yaml")}
	require.NoError(tb, os.WriteFile(app.path, []byte(onlyAdmin+app.Section(fields)), 0o600))
	var err error
	app.guard, err = access.Open(app.path)
	require.NoError(tb, err)
	return app
}

func (app application) reload(t *testing.T, section string) {
	t.Helper()
	require.NoError(t, os.WriteFile(app.path, []byte(onlyAdmin+section), 0o600))
	require.NoError(t, app.guard.Reload())
}

func (app application) login(t *testing.T, subject string, claims map[string]any) (access.Session, error) {
	t.Helper()
	return app.guard.Login(t.Context(), access.Credentials{Token: app.Token(t, subject, claims)})
}

func writing(key string) access.Right { return access.OnKeys(access.Write, "t", key).WithEndUsers() }

func TestSubjectsNeverReachEachOthersKeys(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: ['t:user/{sub}/', 't:team/{teams}/']")
	var users []access.Session
	for _, subject := range []string{"a", "A", "a/b", "a%2Fb", "a/", "..", ".", "../team/7", "team", "*", "a:b", "auth0|1", "é", "e\u0301", " "} {
		user, err := app.login(t, subject, nil)
		require.NoError(t, err)
		require.Equal(t, "app:"+subject, user.Name())
		require.ErrorIs(t, user.Check(writing("team/7/x")), access.ErrForbidden)
		users = append(users, user)
	}
	for i, owner := range users {
		prefixes := owner.Keys(access.Write, "t").Prefixes
		require.Len(t, prefixes, 1)
		for j, other := range users {
			require.Equal(t, i == j, other.Check(writing(prefixes[0]+"b/x")) == nil, "%s at %s", other.Name(), prefixes[0])
		}
	}
	_, err := app.login(t, "", nil)
	require.ErrorIs(t, err, access.ErrUnauthenticated)
}

func TestWrongTokensAreRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: ['t:team/{teams}/'], read: ['u:team/{teams}/', catalogue]")
	for reason, claims := range map[string]map[string]any{
		"has expired":      {"exp": time.Now().Add(-61 * time.Second).Unix()},
		"not valid before": {"nbf": time.Now().Add(time.Hour).Unix()},
		`audience "other"`: {"aud": "other"},
		"has no issuer":    {"iss": "urn:other"},
		"exactly like":     {"iss": "urn:app/"},
	} {
		_, err := app.login(t, "anna", claims)
		require.ErrorIs(t, err, access.ErrUnauthenticated)
		require.ErrorContains(t, err, reason)
	}
	_, err := app.guard.Login(t.Context(), access.Credentials{Token: issuertest.New(t).Token(t, "anna", nil)})
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.ErrorContains(t, err, "not signed with a key of its issuer")

	user, err := app.login(t, "anna", map[string]any{"teams": 7, "aud": []string{"other", "kvnode"}})
	require.NoError(t, err)
	require.Len(t, user.Grants(), 3)
}

func TestTooManyTeamsTakeNoOtherRightsAway(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: ['u:team/{teams}/', 'v:team/{teams}/', 't:team/{teams}/', 't:user/{sub}/']")
	teams := make([]int, 200)
	for i := range teams {
		teams[i] = i
	}
	user, err := app.login(t, "anna", map[string]any{"teams": teams})
	require.NoError(t, err)
	require.NoError(t, user.Check(writing("user/anna/x")))
	for _, team := range teams[:64] {
		require.NoError(t, user.Check(writing(fmt.Sprintf("team/%d/x", team))))
	}
	require.Len(t, user.TruncatedGrants(), 3)
	require.ErrorContains(t, user.Check(writing("team/64/x")), "get a token with fewer")

	user, err = app.login(t, "anna", map[string]any{"teams": teams[1:65]})
	require.NoError(t, err)
	require.NoError(t, user.Check(writing("team/64/x")))
	require.Empty(t, user.TruncatedGrants())
}

func TestEndUsersHaveOnlyTheRightsThatAreOpenedToThem(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: ['*']")
	user, err := app.login(t, "anna", nil)
	require.NoError(t, err)
	for _, right := range []access.Right{access.AnyUser(), access.On(access.Read, "t"), access.OnKeys(access.Write, "t", "k"), access.Everywhere(access.Read), access.Metrics()} {
		require.ErrorIs(t, user.Check(right), access.ErrForbidden)
		require.NoError(t, user.Check(right.WithEndUsers()))
	}
	require.False(t, app.guard.Allows(user.Name(), access.AnyUser()))
}

func TestAReloadAppliesToTokensThatWereSeenBefore(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: ['t:user/{sub}/']")
	token := access.Credentials{Token: app.Token(t, "anna", nil)}
	for _, section := range []string{
		"", issuertest.New(t).Section("write: ['t:user/{sub}/']"), app.Section("read: ['t:user/{sub}/']"),
		strings.Replace(app.Section("write: ['t:user/{sub}/']"), "name: app", "name: renamed", 1),
	} {
		app.reload(t, app.Section("write: ['t:user/{sub}/']"))
		user, err := app.guard.Login(t.Context(), token)
		require.NoError(t, err)
		var lost error
		defer user.OnLoss(writing("user/anna/x"), func(why error) { lost = why })()
		app.reload(t, app.Section("write: ['t:user/{sub}/', other], limits: {streams: 3}"))
		require.NoError(t, lost)
		require.EqualValues(t, 3, user.Limits().Streams)

		app.reload(t, section)
		require.Error(t, lost, section)
		again, _ := app.guard.Login(t.Context(), token)
		require.True(t, again.Name() == "renamed:anna" || again.Check(writing("user/anna/x")) != nil, section)
	}
}

func TestARightIsLostWhenItsTokenExpires(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: [t]")
	synctest.Test(t, func(t *testing.T) {
		token, began := access.Credentials{Token: app.Token(t, "anna", nil)}, time.Now()
		user, err := app.guard.Login(t.Context(), token)
		require.NoError(t, err)
		lost := make(chan error, 1)
		defer user.OnLoss(writing("k"), func(why error) { lost <- why })()
		require.ErrorIs(t, <-lost, access.ErrUnauthenticated)
		require.Equal(t, time.Hour+time.Minute, time.Since(began))
		require.ErrorContains(t, user.Check(writing("k")), "expired")
		_, err = app.guard.Login(t.Context(), token)
		require.ErrorContains(t, err, "expired")
	})
}

func TestATransferEndsThreeHoursAfterItsTokenOrWithItsRight(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: [t, u]")
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		user, err := app.login(t, "anna", nil)
		require.NoError(t, err)
		transfer, lost := user.ForTransfer(), make(chan error, 2)
		for _, table := range []string{"t", "u"} {
			defer transfer.OnLoss(access.OnKeys(access.Write, table, "k").WithEndUsers(), func(why error) { lost <- why })()
		}
		synctest.Sleep(2 * time.Hour)
		require.ErrorContains(t, user.Check(writing("k")), "expired")
		app.reload(t, app.Section("write: [t]"))
		require.ErrorIs(t, <-lost, access.ErrForbidden)
		require.NoError(t, transfer.Check(writing("k")))
		require.ErrorContains(t, <-lost, "expired")
		require.Equal(t, 4*time.Hour+time.Minute, time.Since(began))
	})
}

func TestAnIssuerCanAcceptTokensWithoutAnAudience(t *testing.T) {
	t.Parallel()
	for _, claim := range []string{"azp", "client_id"} {
		app := newApplication(t, "write: [t]")
		claims, before := map[string]any{"aud": nil, claim: "kvnode"}, app.guard.Fingerprint()
		_, err := app.login(t, "anna", claims)
		require.ErrorContains(t, err, "audience_claim: "+claim)
		app.reload(t, app.Section("write: [t], audience_claim: "+claim))
		_, err = app.login(t, "anna", claims)
		require.NoError(t, err)
		require.NotEqual(t, before, app.guard.Fingerprint())
		for _, wrong := range []map[string]any{{"aud": nil}, {"aud": []string{}}, {"aud": nil, claim: "other"}, {"aud": "other", claim: "kvnode"}} {
			_, err = app.login(t, "anna", wrong)
			require.ErrorIs(t, err, access.ErrUnauthenticated, wrong)
		}
	}
}

func TestAPendingSessionIsRefused(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: [t]")
	_, err := app.login(t, "anna", map[string]any{"sts": "pending"})
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.ErrorContains(t, err, "the login is not complete")
	_, err = app.login(t, "anna", map[string]any{"sts": "active"})
	require.NoError(t, err)
}

func TestAnIssuerCanRequireClaims(t *testing.T) {
	t.Parallel()
	type claims = map[string]any
	for requirements, tokens := range map[string]struct{ accepted, refused []claims }{
		"aal=aal2": {[]claims{{"aal": "aal2"}}, []claims{{"aal": "aal1"}, {"aal": "aal1 aal2"}, {"aal": nil}, {}}},
		"aal=aal2, is_anonymous=false": {
			[]claims{{"aal": "aal2", "is_anonymous": false}},
			[]claims{{"aal": "aal2", "is_anonymous": true}, {"aal": "aal1", "is_anonymous": false}, {"aal": "aal2"}},
		},
		"'firebase.sign_in_provider!=anonymous'": {
			[]claims{{"firebase": claims{"sign_in_provider": "password"}}},
			[]claims{{"firebase": claims{"sign_in_provider": "anonymous"}}, {"firebase": claims{}}, {}},
		},
		"amr=mfa": {[]claims{{"amr": []string{"pwd", "mfa"}}}, []claims{{"amr": []string{"pwd"}}, {"amr": []string{}}}},
		"'amr!=anonymous'": {
			[]claims{{"amr": []string{"pwd"}}, {"amr": []string{}}},
			[]claims{{"amr": []string{"pwd", "anonymous"}}, {"amr": []claims{{"method": "anonymous"}}}},
		},
		"scp=data": {[]claims{{"scp": "profile data"}}, []claims{{"scp": "database"}, {"scp": ""}}},
		"level=2":  {[]claims{{"level": 2}}, []claims{{"level": 20}, {"level": 2.5}}},

		`'provider!="anonymous"'`: {[]claims{{"provider": "password"}}, []claims{{"provider": "anonymous"}}},
		`'groups="cn=a,o=b"'`:     {[]claims{{"groups": "cn=a,o=b"}}, []claims{{"groups": "cn=a"}}},
		"'provider!=Anonymous'":   {[]claims{{"provider": "password"}}, []claims{{"provider": "anonymous"}}},
		"role=Admin":              {[]claims{{"role": "Admin"}}, []claims{{"role": "admin"}}},
		"'is_anonymous!=True'":    {[]claims{{"is_anonymous": false}}, []claims{{"is_anonymous": true}}},
		"is_anonymous=False":      {[]claims{{"is_anonymous": false}}, []claims{{"is_anonymous": true}}},
		"'is_anonymous!=yes'":     {nil, []claims{{"is_anonymous": true}}},
		"'fva.1!=-1'":             {[]claims{{"fva": []int{-1, 0}}}, []claims{{"fva": []int{0, -1}}, {"fva": []int{0}}}},
		"amr.method=totp": {
			[]claims{{"amr": []claims{{"method": "password"}, {"method": "totp"}}}},
			[]claims{{"amr": []claims{{"method": "password"}}}, {"amr": []string{"totp"}}, {"amr": []string{}}},
		},
		"'amr.method!=anonymous'": {
			[]claims{{"amr": []claims{{"method": "password"}}}},
			[]claims{{"amr": []claims{{"method": "otp"}, {"method": "anonymous"}}}, {"amr": []claims{{"kind": "anonymous"}}}},
		},
	} {
		app := newApplication(t, "write: [t], require: ["+requirements+"]")
		for _, token := range tokens.accepted {
			_, err := app.login(t, "anna", token)
			require.NoError(t, err, "%s: %v", requirements, token)
		}
		for _, token := range tokens.refused {
			_, err := app.login(t, "anna", token)
			require.ErrorIs(t, err, access.ErrUnauthenticated, "%s: %v", requirements, token)
		}
	}
	for _, wrong := range []string{
		"", "aal", "aal=", "=aal2", "!=x", "role != guest", "role!= guest", "role!==guest", "{role}!=guest",
		"role!=a,b", "role!=a b", "role!=a|b", "role!=[a]", "role!=a*", "role!=''a''", "role!=“a”", "role=!a",
		`role!="a`, `role!="a","b"`, `role!=""`, `scope!="a b"`,
	} {
		_, err := access.Parse([]byte(onlyAdmin + issuertest.New(t).Section("write: [t], require: ['"+wrong+"']")))
		require.ErrorContains(t, err, "bad requirement", wrong)
	}
}

func TestAnUnusableClaimIsNotReportedAsMissing(t *testing.T) {
	t.Parallel()
	claims := map[string]any{"amr": []map[string]any{{"method": "totp"}}, "is_anonymous": false}
	for requirement, cause := range map[string]string{
		"amr=totp":       "name one of its members",
		"is_anonymous=0": "is a boolean",
		"aal=aal2":       "have the provider add it",
	} {
		_, err := newApplication(t, "write: [t], require: ["+requirement+"]").login(t, "anna", claims)
		require.ErrorContains(t, err, cause)
	}
}

func TestANewRequirementEndsTheSessionsThatFailIt(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: [t]")
	token, before := access.Credentials{Token: app.Token(t, "anna", map[string]any{"aal": "aal1"})}, app.guard.Fingerprint()
	user, err := app.guard.Login(t.Context(), token)
	require.NoError(t, err)
	var lost error
	defer user.OnLoss(writing("k"), func(why error) { lost = why })()
	app.reload(t, app.Section("write: [t], require: [aal=aal2]"))
	require.ErrorIs(t, lost, access.ErrUnauthenticated)
	_, err = app.guard.Login(t.Context(), token)
	require.ErrorContains(t, err, `claim aal lacks the value "aal2"`)
	require.NotEqual(t, before, app.guard.Fingerprint())
}

func TestAnIssuerCanAcceptSeveralAudiences(t *testing.T) {
	t.Parallel()
	app := newApplication(t, "write: [t]")
	withAudience := func(audience string) string {
		return strings.Replace(app.Section("write: [t], audience_claim: azp"), "audience: kvnode", "audience: "+audience, 1)
	}
	app.reload(t, withAudience("[web, phone]"))
	for _, claims := range []map[string]any{{"aud": "web"}, {"aud": []string{"other", "phone"}}, {"aud": nil, "azp": "phone"}} {
		user, err := app.login(t, "anna", claims)
		require.NoError(t, err)
		require.Equal(t, "app:anna", user.Name())
	}
	_, err := app.login(t, "anna", map[string]any{"aud": "web,phone"})
	require.ErrorIs(t, err, access.ErrUnauthenticated)
	require.ErrorContains(t, err, `one for "web" or "phone"`)
	_, err = app.login(t, "anna", map[string]any{"aud": nil})
	require.ErrorContains(t, err, "no valid claim azp")
	app.reload(t, withAudience("web")+strings.Replace(withAudience("phone"), "issuers:\n- {name: app", "- {name: second", 1))
	_, err = app.login(t, "anna", map[string]any{"aud": "other"})
	require.ErrorContains(t, err, `one for "web" or "phone"`)

	for _, wrong := range []string{"[]", "[web, '']"} {
		_, err = access.Parse([]byte(onlyAdmin + withAudience(wrong)))
		require.ErrorContains(t, err, "the audience is missing")
	}
	second := strings.Replace(withAudience("phone"), "issuers:\n- {name: app", "- {name: second", 1)
	_, err = access.Parse([]byte(onlyAdmin + withAudience("[web, phone]") + second))
	require.ErrorContains(t, err, "accept the same tokens")
}

func TestAStoredFileKeepsItsAudiencesAndRequirements(t *testing.T) {
	t.Parallel()
	f, err := access.ReadFile("testdata/requirements.yaml")
	require.NoError(t, err)
	require.Equal(t, access.Audiences{"web", "phone"}, f.Issuer("app").Audiences)
	require.Equal(t, []string{"aal=aal2", "role!=guest"}, f.Issuer("app").Require)
	require.True(t, f.Issuer("app").RefusesBoundTokens())
}

func TestAMemberIsNamedByTheTokenButNeverByItsEmailClaim(t *testing.T) {
	t.Parallel()
	app := issuertest.New(t)
	for name, claims := range map[string]map[string]any{
		"Anna":     {"name": "Anna", "preferred_username": "a"},
		"Supabase": {"user_metadata": map[string]any{"full_name": "Supabase"}},
		"cognito":  {"username": "cognito"},
		"":         {"email": "anna@example.com"},
	} {
		token, err := issuer.ParseToken(app.Token(t, "7", claims))
		require.NoError(t, err)
		require.Equal(t, name, token.DisplayName())
	}
}

func TestAGrantCanTakeTheNamesInAnObject(t *testing.T) {
	t.Parallel()
	const roles = "urn:zitadel:iam:org:project:roles"
	app := newApplication(t, "write: ['t:role/{"+roles+".*}/', 't:org/{"+roles+".editor.*}/', 't:plain/{"+roles+"}/']")
	user, err := app.login(t, "anna", map[string]any{roles: map[string]any{"editor": map[string]any{"17": "example.com"}, "a/b": true, "admin": false}})
	require.NoError(t, err)
	require.Equal(t, []string{"org/17/", "role/a%2Fb/", "role/editor/"}, user.Keys(access.Write, "t").Prefixes)
}

func TestAnIssuerCanRefuseBoundTokens(t *testing.T) {
	t.Parallel()
	app, bound := newApplication(t, "write: [t]"), map[string]any{"cnf": map[string]any{"jkt": "x"}}
	user, err := app.login(t, "anna", bound)
	require.NoError(t, err)
	app.reload(t, app.Section("write: [t], refuse_bound_tokens: true"))
	require.ErrorIs(t, user.Check(writing("k")), access.ErrUnauthenticated)
	_, err = app.login(t, "anna", bound)
	require.ErrorContains(t, err, "bearer token")
	_, err = app.login(t, "anna", nil)
	require.NoError(t, err)
}

func TestAnIssuerForManyTenantsCausesAWarning(t *testing.T) {
	t.Parallel()
	for tenant, numWarnings := range map[string]int{"common": 1, "organizations": 1, "{tenantid}": 1, "11111111-2222-3333-4444-555555555555": 0} {
		f := access.File{Issuers: []*access.Issuer{{Name: "a", Issuer: "https://login.microsoftonline.com/" + tenant + "/v2.0"}}}
		require.Len(t, f.Warnings(), numWarnings, tenant)
	}
}

func TestMistakesInIssuersAreExplained(t *testing.T) {
	t.Parallel()
	const valid = "{name: a, issuer: 'https://a.example.com', audience: x"
	for issuers, advice := range map[string]string{
		"{issuer: i, audience: x}":                               "no name",
		"{name: 'a:b', issuer: i, audience: x}":                  "bad issuer name",
		"{name: a, issuer: 'https://a.example.com'}":             "audience is missing",
		"{name: a, issuer: 'http://a.example.com', audience: x}": "only over HTTPS",
		valid + ", audience_claim: sub}":                         "azp or client_id",
		valid + ", admin: [t]}":                                  "unknown field",
		valid + ", write: ['t:{sub}']}":                          "separator",
		valid + ", write: ['t:{sub}/x']}":                        "separator",
		valid + ", write: ['t:{sub}/'], read: ['t:all/']}":       "cannot be combined",
		valid + ", limits: {streams: 0}}":                        "cannot be 0",
		valid + ", limits: {value_bytes: 1M}}":                   "line 2",
		valid + ", limits: {stream: 1}}":                         "unknown field",
		valid + "}, " + valid + "}":                              "two issuers",
	} {
		_, err := access.Parse([]byte(onlyAdmin + "issuers: [" + issuers + "]"))
		require.ErrorContains(t, err, advice, issuers)
	}
}

func TestIssuersSurviveEditsAndCountInTheFingerprint(t *testing.T) {
	t.Parallel()
	f, err := access.Parse([]byte(onlyAdmin + `issuers:
  - name: a
    issuer: https://a.example.com
    audience: x
    write: ["t:{sub}/"]
  - name: b
    issuer: https://b.example.com # the staff
    audience: x
    read: ["t:{sub}/"]
    limits: {stored_bytes: 2 MB, streams: 7}
`))
	require.NoError(t, err)
	require.Len(t, f.Warnings(), 1)
	before := f.Fingerprint()
	f.Issuers = f.Issuers[1:]
	raw, err := f.Encode()
	require.NoError(t, err)
	require.Contains(t, string(raw), "# the staff")
	require.Contains(t, string(raw), "stored_bytes: 2MB")
	require.NotEqual(t, before, f.Fingerprint())
	require.Empty(t, f.Warnings())
	f.Issuers[0].Write = []string{"t:{teams}/"}
	require.Contains(t, f.Warnings()[0], "cover the same keys")
}

// BenchmarkRepeatedToken compares a request's checks for a token that was seen before, and for one from the users file.
func BenchmarkRepeatedToken(b *testing.B) {
	app := newApplication(b, "write: ['t:user/{sub}/']")
	own, hash := access.NewToken()
	users := fmt.Sprintf("users: [{name: root, admin: ['*'], tokens: [%q]}]\n", hash) + app.Section("write: ['t:user/{sub}/']")
	require.NoError(b, os.WriteFile(app.path, []byte(users), 0o600))
	require.NoError(b, app.guard.Reload())
	for name, token := range map[string]string{"file": own, "issuer": app.Token(b, "anna", map[string]any{"padding": strings.Repeat("x", 400)})} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				user, err := app.guard.Login(b.Context(), access.Credentials{Token: token})
				if err != nil || user.Check(writing("user/anna/x")) != nil {
					b.Fatal(err)
				}
				user.OnLoss(writing("user/anna/x"), func(error) {})()
			}
		})
	}
}
