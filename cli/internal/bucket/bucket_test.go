package bucket_test

// A mock gives the answers in which services differ. internal/dev/scripts/lost-server.sh and buckets.sh use real ones.

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/bucket"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

// serve starts a mock, and hides the AWS settings of whoever runs the test. Every service that the library may ask is the mock.
func serve(t *testing.T, answer http.HandlerFunc) bucket.Config {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	server := httptest.NewServer(answer)
	t.Cleanup(server.Close)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "credentials"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_REGION", "here")
	for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS", "AWS_EC2_METADATA_SERVICE_ENDPOINT"} {
		t.Setenv(name, server.URL)
	}
	return bucket.Config{Location: "s3://backups/shop/"}
}

func open(t *testing.T, answer http.HandlerFunc) *bucket.Bucket {
	t.Helper()
	b, err := bucket.Open(serve(t, answer))
	require.NoError(t, err)
	return b
}

func refusal(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
	}
}

func TestWriteSetsNoCondition(t *testing.T) {
	var stored atomic.Value
	b := open(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") != "" {
			refusal(http.StatusBadRequest, "InvalidArgument")(w, r)
			return
		}
		body, _ := io.ReadAll(r.Body)
		stored.Store(r.URL.Path + " " + string(body))
	})
	require.NoError(t, b.Write(t.Context(), "log/1", []byte("first")))
	require.Equal(t, "/backups/shop/log/1 first", stored.Load())
}

func TestReadRepeatsACutTransfer(t *testing.T) {
	var numRequests atomic.Int32
	b := open(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", "Thu, 31 Jan 2030 12:00:00 GMT")
		w.Header().Set("Content-Length", "3")
		_, _ = io.WriteString(w, "abc"[:numRequests.Add(1)])
	})
	data, err := b.Read(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, "abc", string(data))
}

func TestReadAsksForTheRegionAgain(t *testing.T) {
	var numRequests atomic.Int32
	cfg := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case numRequests.Add(1) < 3:
			panic(http.ErrAbortHandler)
		case r.URL.Query().Has("location"):
			_, _ = io.WriteString(w, "<LocationConstraint>here</LocationConstraint>")
		default:
			w.Header().Set("Last-Modified", "Thu, 31 Jan 2030 12:00:00 GMT")
			_, _ = io.WriteString(w, "abc")
		}
	})
	t.Setenv("AWS_REGION", "")
	b, err := bucket.Open(cfg)
	require.NoError(t, err)
	data, err := b.Read(t.Context(), "a")
	require.NoError(t, err)
	require.Equal(t, "abc", string(data))
}

func TestAMissingFile(t *testing.T) {
	b := open(t, refusal(http.StatusNotFound, "NoSuchKey"))
	_, err := b.Read(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = b.Stat(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, b.Remove(t.Context(), "a"))
}

func TestRefusalsNameTheNextStep(t *testing.T) {
	_, err := open(t, refusal(http.StatusNotFound, "NoSuchBucket")).Read(t.Context(), "a")
	require.ErrorIs(t, err, bucket.ErrRefused)
	require.ErrorContains(t, err, "has no bucket backups: create it")

	_, err = open(t, refusal(http.StatusForbidden, "SignatureDoesNotMatch")).Read(t.Context(), "a")
	require.ErrorIs(t, err, bucket.ErrRefused)
	require.ErrorContains(t, err, "read s3://backups/shop/a: refused (SignatureDoesNotMatch): check that the AWS credentials")

	err = open(t, refusal(http.StatusForbidden, "QuotaExceeded")).Write(t.Context(), "a", nil)
	require.ErrorContains(t, err, "check the bucket's quota")
	require.NotErrorIs(t, err, bucket.ErrRefused, "a follower must keep running, so that it removes old files")
}

func TestAWrongClockAndAnExpiredSessionAreNamedForEachRequest(t *testing.T) {
	causes := map[string]http.HandlerFunc{
		"this machine's clock differs": refusal(http.StatusForbidden, "RequestTimeTooSkewed"),
		"the AWS session has expired":  refusal(http.StatusBadRequest, "TokenRefreshRequired"),
		"AWS_REGION":                   refusal(http.StatusBadRequest, "AuthorizationHeaderMalformed"),
	}
	for cause, answer := range causes {
		ctx, b := t.Context(), open(t, answer)
		_, ofStat := b.Stat(ctx, "a")
		_, ofRead := b.Read(ctx, "a")
		for _, err := range []error{ofStat, ofRead, b.Write(ctx, "a", nil), b.Remove(ctx, "a")} {
			require.ErrorContains(t, err, cause)
		}
	}
	_, err := open(t, causes["this machine's clock differs"]).Read(t.Context(), "a")
	require.NotErrorIs(t, err, bucket.ErrRefused, "a follower that starts before the clock is set must keep running")
	_, err = open(t, refusal(http.StatusBadRequest, "ExpiredToken")).Stat(t.Context(), "a")
	require.ErrorContains(t, err, "the AWS session has expired")
}

// Ceph answers like this to credentials that may list only a prefix.
func TestAFileThatIsDeniedAndNotListedIsMissing(t *testing.T) {
	b := open(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.FormValue("prefix"), "shop/") {
			refusal(http.StatusForbidden, "AccessDenied")(w, r)
			return
		}
		_, _ = io.WriteString(w, "<ListBucketResult><Contents><Key>shop/ab</Key></Contents></ListBucketResult>")
	})
	_, err := b.Read(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = b.Stat(t.Context(), "a")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = b.Read(t.Context(), "ab")
	require.ErrorIs(t, err, bucket.ErrRefused)
}

func TestAnArchivedFileIsKnownAsSuch(t *testing.T) {
	for class, isArchived := range map[string]bool{"GLACIER": true, "DEEP_ARCHIVE": true, "GLACIER_IR": false, "STANDARD_IA": false, "ARCHIVE": false} {
		b := open(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", "Thu, 31 Jan 2030 12:00:00 GMT")
			w.Header().Set("X-Amz-Storage-Class", class)
			_, _ = fmt.Fprintf(w, "<ListBucketResult><Contents><Key>shop/a</Key><StorageClass>%s</StorageClass></Contents></ListBucketResult>", class)
		})
		info, err := b.Stat(t.Context(), "a")
		require.NoError(t, err)
		require.Equal(t, isArchived, info.IsArchived, class)
		var listed []objects.Info
		for info, err := range b.Walk(t.Context(), "") {
			require.NoError(t, err)
			listed = append(listed, info)
		}
		require.Equal(t, []objects.Info{{Name: "a", IsArchived: isArchived}}, listed)
	}
	_, err := open(t, refusal(http.StatusForbidden, "InvalidObjectState")).Read(t.Context(), "a")
	require.ErrorIs(t, err, objects.ErrArchived)
	require.NotContains(t, err.Error(), "credentials")
}

// twoPages answers a listing of log/ with its first page, and leaves the second to another handler.
func twoPages(second http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("continuation-token") == "next" {
			second(w, r)
			return
		}
		_, _ = fmt.Fprintf(w, `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>next</NextContinuationToken>
			<Contents><Key>%[1]s</Key></Contents><Contents><Key>%[1]sa</Key></Contents></ListBucketResult>`, r.FormValue("prefix"))
	}
}

func lastPage(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, "<ListBucketResult><CommonPrefixes><Prefix>shop/log/b/</Prefix></CommonPrefixes></ListBucketResult>")
}

// If a part of a listing passed for the whole, a follower would remove chunks that are in use.
func TestAListingIsCompleteOrFails(t *testing.T) {
	var names []string
	for info, err := range open(t, twoPages(lastPage)).List(t.Context(), "log/") {
		require.NoError(t, err)
		names = append(names, info.Name)
	}
	require.Equal(t, []string{"log/a", "log/b/"}, names)

	var last error
	for _, err := range open(t, twoPages(refusal(http.StatusForbidden, "AccessDenied"))).List(t.Context(), "log/") {
		last = err
	}
	require.ErrorIs(t, last, bucket.ErrRefused)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, last = range open(t, twoPages(lastPage)).List(ctx, "log/") {
		cancel()
	}
	require.ErrorIs(t, last, context.Canceled)
}

func TestOpenChecksItsSettingsWithoutARequest(t *testing.T) {
	cfg := serve(t, func(http.ResponseWriter, *http.Request) { t.Error("Open has sent a request") })
	for _, location := range []string{"s3://", "s3://backups//shop", "s3://backups/shop?region=here"} {
		_, err := bucket.Open(bucket.Config{Location: location})
		require.ErrorContains(t, err, "s3://BUCKET/PREFIX", location)
	}
	t.Setenv("AWS_ENDPOINT_URL_S3", os.Getenv("AWS_ENDPOINT_URL")+"/backups")
	_, err := bucket.Open(cfg)
	require.ErrorContains(t, err, "without a path")
	t.Setenv("AWS_ENDPOINT_URL_S3", "")

	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	_, err = bucket.Open(cfg)
	require.ErrorContains(t, err, "set AWS_ACCESS_KEY_ID")

	t.Setenv("AWS_PROFILE", "shop")
	profile := "[shop]\naws_access_key_id = id\naws_secret_access_key = secret\n"
	require.NoError(t, os.WriteFile(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), []byte(profile), 0o600))
	_, err = bucket.Open(cfg)
	require.NoError(t, err)
}
