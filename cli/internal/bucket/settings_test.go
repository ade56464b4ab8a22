package bucket_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/bucket"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

func writeTo(t *testing.T, variable, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(os.Getenv(variable), []byte(text), 0o600))
}

func TestAProfileNamesTheEndpoint(t *testing.T) {
	const other = "http://other.invalid"
	configs := map[string]string{
		"for all services": "[default]\nendpoint_url = " + other + "\n[profile r2]\nregion = auto\nendpoint_url = MOCK\n",
		"from Windows":     "\ufeff[profile r2]\r\nregion=auto\r\nendpoint_url=MOCK\r\n",
		"in its services": "[profile r2]\nregion = auto\nendpoint_url = " + other + "\nservices = mine\n\n" +
			"[services mine]\nsts =\n  endpoint_url = " + other + "\ns3 =\n  endpoint_url = MOCK\n",
		"indented": "[profile r2]\nregion = auto\ns3 =\n  max_concurrent_requests = 10\n  endpoint_url = MOCK\n",
	}
	for name, config := range configs {
		t.Run(name, func(t *testing.T) {
			var signature atomic.Value
			cfg := serve(t, func(_ http.ResponseWriter, r *http.Request) { signature.Store(r.Header.Get("Authorization")) })
			mock := os.Getenv("AWS_ENDPOINT_URL")
			writeTo(t, "AWS_CONFIG_FILE", strings.ReplaceAll(config, "MOCK", mock))
			writeTo(t, "AWS_SHARED_CREDENTIALS_FILE", "[r2]\naws_access_key_id = of-profile\naws_secret_access_key = secret\n")
			for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
				t.Setenv(name, "")
			}
			t.Setenv("AWS_PROFILE", "r2")
			b, err := bucket.Open(cfg)
			require.NoError(t, err)
			require.Equal(t, mock, b.Endpoint()) // before any request, which must go nowhere else
			require.NoError(t, b.Write(t.Context(), "a", nil))
			require.Regexp(t, `Credential=of-profile/\d+/auto/s3/`, signature.Load())

			t.Setenv("AWS_ENDPOINT_URL", other)
			b, err = bucket.Open(cfg)
			require.NoError(t, err)
			require.Equal(t, other, b.Endpoint())
		})
	}
}

func TestAProfileThatCannotBeUsedIsRefused(t *testing.T) {
	configs := map[string]string{
		"[r2]\nendpoint_url = http://other.invalid\n": "has no [profile r2]",
		"[profile r2]\nservices = typo\n":             "names the section [services typo]",
		"[profile r2]\nendpoint_url = r2.invalid\n":   "must be a URL",
		"[profile r2]\nsecret-without-a-name\n":       "is not an AWS config file",
	}
	for config, want := range configs {
		cfg := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("Open has sent a request") })
		writeTo(t, "AWS_CONFIG_FILE", config)
		t.Setenv("AWS_ENDPOINT_URL", "")
		t.Setenv("AWS_PROFILE", "r2")
		_, err := bucket.Open(cfg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret-without")
	}
}

func TestAProfileThatAssumesARoleIsNotUsedWithItsOwnKeys(t *testing.T) {
	cfg := serve(t, http.NotFound)
	writeTo(t, "AWS_CONFIG_FILE", "[default]\nrole_arn = arn\naws_access_key_id = id\naws_secret_access_key = secret\n")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	_, err := bucket.Open(cfg)
	require.ErrorContains(t, err, "has a role_arn")
}

func TestAPrivateCAIsTrustedOnRequest(t *testing.T) {
	cfg := serve(t, http.NotFound)
	write := func() error {
		b, err := bucket.Open(cfg)
		require.NoError(t, err)
		return b.Write(t.Context(), "a", nil)
	}
	t.Setenv("AWS_ENDPOINT_URL", strings.Replace(os.Getenv("AWS_ENDPOINT_URL"), "http:", "https:", 1))
	err := write()
	require.ErrorContains(t, err, "start its endpoint with http://")
	require.False(t, shell.HasConnectionHint(err))

	server := httptest.NewTLSServer(answerWith(""))
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	err = write()
	require.ErrorContains(t, err, "AWS_CA_BUNDLE")
	require.False(t, shell.HasConnectionHint(err))

	bundle := filepath.Join(t.TempDir(), "ca.pem")
	t.Setenv("AWS_CA_BUNDLE", bundle)
	writeTo(t, "AWS_CA_BUNDLE", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	require.NoError(t, write())
	t.Setenv("AWS_CA_BUNDLE", "")
	writeTo(t, "AWS_CONFIG_FILE", "[default]\nca_bundle = "+bundle+"\n")
	require.NoError(t, write())
}

// roleService is the mock of S3, and of the services that give a machine, a task and a pod their credentials.
type roleService struct {
	lifetime  time.Duration
	numIssued atomic.Int32
	signature atomic.Value
}

func (s *roleService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	expiry := time.Now().Add(s.lifetime).UTC().Format(time.RFC3339)
	switch path := r.URL.Path; {
	case strings.HasPrefix(path, "/backups/"):
		s.signature.Store(r.Header.Get("X-Amz-Security-Token") + " " + r.Header.Get("Authorization"))
	case path == "/latest/api/token", strings.HasSuffix(path, "/security-credentials/"):
		_, _ = io.WriteString(w, "backup")
	case r.FormValue("Action") == "AssumeRoleWithWebIdentity":
		_, _ = fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
			<Credentials><AccessKeyId>role%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>session</SessionToken>
			<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, s.numIssued.Add(1), expiry)
	default:
		_, _ = fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"role%d","SecretAccessKey":"s","Token":"session","Expiration":%q}`, s.numIssued.Add(1), expiry)
	}
}

func TestARoleIsUsedOnlyOnRequestAndIsRenewed(t *testing.T) {
	for _, holder := range []string{"machine", "task", "pod"} {
		t.Run(holder, func(t *testing.T) {
			service := &roleService{lifetime: -time.Minute}
			cfg := serve(t, service.ServeHTTP)
			switch holder {
			case "task":
				t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", os.Getenv("AWS_ENDPOINT_URL")+"/task")
			case "pod":
				t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", filepath.Join(t.TempDir(), "token"))
				writeTo(t, "AWS_WEB_IDENTITY_TOKEN_FILE", "token")
			}
			t.Setenv("AWS_ACCESS_KEY_ID", "")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "")
			_, err := bucket.Open(cfg)
			require.ErrorContains(t, err, "--iam-role")
			require.Zero(t, service.numIssued.Load())

			cfg.UsesRole = true
			b, err := bucket.Open(cfg)
			require.NoError(t, err)
			for _, key := range []string{"role1", "role2"} {
				require.NoError(t, b.Write(t.Context(), "a", nil))
				require.Regexp(t, "^session .*Credential="+key+"/", service.signature.Load())
			}
		})
	}
}

func TestAMachineWithoutARoleIsToldSo(t *testing.T) {
	cfg := serve(t, http.NotFound)
	cfg.UsesRole = true
	b, err := bucket.Open(cfg)
	require.NoError(t, err)
	_, err = b.Read(t.Context(), "a")
	require.ErrorContains(t, err, "get the credentials of the IAM role")
}
