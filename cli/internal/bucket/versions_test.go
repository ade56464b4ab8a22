package bucket_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func answerWith(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
}

func TestVersionsThatStayAreReportedAndNeverDeleted(t *testing.T) {
	versioning := func(status string) http.HandlerFunc {
		return answerWith("<VersioningConfiguration><Status>" + status + "</Status></VersioningConfiguration>")
	}
	rule := func(status, filter, expiry string) http.HandlerFunc {
		return answerWith(fmt.Sprintf("<LifecycleConfiguration><Rule><Status>%s</Status><Filter>%s</Filter>"+
			"<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>%s</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>", status, filter, expiry))
	}
	hiddenFor := func(age time.Duration) http.HandlerFunc {
		return answerWith(fmt.Sprintf(`<ListVersionsResult>
			<DeleteMarker><Key>shop/log/1</Key><IsLatest>true</IsLatest><LastModified>%s</LastModified></DeleteMarker>
			<Version><Key>shop/log/1</Key><IsLatest>false</IsLatest><LastModified>2020-01-01T00:00:00Z</LastModified><Size>100</Size></Version>
			<Version><Key>shop/log/2</Key><IsLatest>true</IsLatest><LastModified>2020-01-01T00:00:00Z</LastModified><Size>50</Size></Version>
			</ListVersionsResult>`, time.Now().Add(-age).UTC().Format(time.RFC3339)))
	}
	on, recent, old, none := versioning("Enabled"), hiddenFor(time.Hour), hiddenFor(30*24*time.Hour), answerWith("<ListVersionsResult/>")
	noRules, denied := refusal(http.StatusNotFound, "NoSuchLifecycleConfiguration"), refusal(http.StatusForbidden, "AccessDenied")
	lacking := refusal(http.StatusNotImplemented, "NotImplemented")
	const counted = "so far at least 1, with 100 B"
	cases := map[string]struct {
		versioning, rules, versions http.HandlerFunc
		want                        string
	}{
		"no versioning":                {answerWith("<VersioningConfiguration/>"), noRules, none, ""},
		"a service without it":         {lacking, lacking, lacking, ""},
		"a key for files only":         {denied, denied, denied, ""},
		"nothing removed yet":          {on, noRules, none, "add a lifecycle rule"},
		"no rule":                      {on, noRules, recent, counted},
		"suspended":                    {versioning("Suspended"), noRules, recent, counted},
		"suspended and clean":          {versioning("Suspended"), noRules, none, ""},
		"a rule for the bucket":        {on, rule("Enabled", "", ""), recent, ""},
		"a rule for the prefix":        {on, rule("Enabled", "<Prefix>shop/</Prefix>", ""), recent, ""},
		"a rule for a part":            {on, rule("Enabled", "<Prefix>shop/log/</Prefix>", ""), recent, counted},
		"a disabled rule":              {on, rule("Disabled", "", ""), recent, counted},
		"a rule that spares a version": {on, rule("Enabled", "", "<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"), recent, counted},
		"an unread rule that works":    {on, denied, recent, ""},
		"no unread rule":               {denied, denied, old, counted},
	}
	for name, c := range cases {
		b := open(t, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case r.Method != http.MethodGet:
				t.Errorf("%s: %s %s", name, r.Method, r.URL)
			case query.Has("versioning"):
				c.versioning(w, r)
			case query.Has("lifecycle"):
				c.rules(w, r)
			default:
				c.versions(w, r)
			}
		})
		advice, err := b.KeptVersions(t.Context(), "log/")
		require.NoError(t, err, name)
		require.Equal(t, c.want == "", advice == "", "%s: %s", name, advice)
		require.Contains(t, advice, c.want, name)
	}
}
