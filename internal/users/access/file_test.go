package access_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

const commented = `# of the shop
requests_per_second: 100 # for each
users:
  # leaves in May
  - name: ben
  # on call
  - name: root # the first
    certificate: true
    admin: ["*"] # all of it
  - name: 007
    # old releases
    read:
      - 1.10 # not 1.1
      - no
  - {name: flow, read: [a]} # on one line
`

func parse(t *testing.T, text string) *access.File {
	t.Helper()
	f, err := access.Parse([]byte(text))
	require.NoError(t, err)
	return f
}

func TestAMistakeIsNamedWithLineAndColumnAndNoSecret(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"    password: hunter2":       "line 3, column 15: this is not a bcrypt hash",
		"    password: \"hunter2":     "line 3, column 15",
		"    tokens: [hunter2]":       "line 3, column 14: this is not 'sha256:'",
		"    pasword: hunter2":        "line 3, column 5: unknown field",
		"    name: ben":               "line 3, column 5",
		"  - name: anna":              "line 3, column 11: this appears earlier",
		"  - name: a:hunter2":         "line 3, column 11: bad user name",
		"  - read: [a]":               "has no name",
		"  -":                         "want fields",
		"    read: carts":             "line 3, column 11: want a list",
		"    read: ['a[']":            "line 3, column 12: bad pattern",
		"    read: [*]":               "needs quotes",
		"    read: [*.eu]":            "needs quotes",
		"    read:\n      - *":        "needs quotes",
		"    read: &all [a]":          "no anchors",
		"    metrics: yes":            "line 3, column 14: want true or false",
		"    requests_per_second: -1": "line 3, column 26: want a whole number",
		"\tread: [a]":                 "line 3",
		"---\nusers: []":              "a second document",
	} {
		_, err := access.Parse([]byte("users:\n  - name: anna\n" + line + "\n"))
		require.ErrorContains(t, err, want, line)
		require.NotContains(t, err.Error(), "hunter2")
	}
	_, err := access.Parse(make([]byte, access.MaxFileBytes+1))
	require.ErrorContains(t, err, "more than 1 MiB")
}

func TestTheFingerprintIsOfTheMeaning(t *testing.T) {
	t.Parallel()
	want := parse(t, commented).Fingerprint()
	for _, same := range []string{
		"\ufeff" + strings.ReplaceAll(commented, "\n", "\r\n"),
		"\xff\xfe" + strings.Join(strings.Split(commented, ""), "\x00") + "\x00",
		"---\n" + strings.ReplaceAll(commented, ": ", ":\u00a0"),
		`{"users": [{"name": "007", "read": ["no", "1.10"]}, {"name": "flow", "read": ["a"]}, {"name": "ben"},
		  {"name": "root", "admin": ["*"], "certificate": true}], "requests_per_second": 100}`,
	} {
		require.Equal(t, want, parse(t, same).Fingerprint(), same)
	}
	for from, to := range map[string]string{"100": "101", "1.10": "1.1", "read": "write", "true": "false", "ben": "bea"} {
		require.NotEqual(t, want, parse(t, strings.Replace(commented, from, to, 1)).Fingerprint(), to)
	}
}

func TestCommentsStayWithTheirUsers(t *testing.T) {
	t.Parallel()
	f := parse(t, commented)
	f.Users = f.Users[1:]
	raw, err := f.Encode()
	require.NoError(t, err)
	require.Regexp(t, `(?s)^# of the shop.*# for each.*# on call\s+- name: "root" # the first.*# all of it.*007.*# old releases.*# not 1.1.*# on one line`, string(raw))
	require.NotContains(t, string(raw), "May")
}

// FuzzParse checks that any file that parses can be encoded again.
func FuzzParse(f *testing.F) {
	f.Add(commented)
	f.Add(root + `  - {name: "null", read: ["?", "-", ".inf", "[a-z]"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		file, err := access.Parse([]byte(text))
		if err != nil {
			return
		}
		if _, err := file.Encode(); err != nil {
			require.ErrorContains(t, err, "there has to be an admin")
		}
	})
}
