package certs_test

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/certs"
)

func tomorrow() time.Time { return time.Now().AddDate(0, 0, 1) }

func newNode(t *testing.T, name string) (*certs.CA, certs.Pair) {
	t.Helper()
	ca, err := certs.NewCA("test", tomorrow())
	require.NoError(t, err)
	pair, err := ca.Node(name, []string{"*.example.com", "192.0.2.1", "[2001:db8::1]"}, tomorrow())
	require.NoError(t, err)
	return ca, pair
}

func save[T string | []byte](t *testing.T, text T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestANodeServesAndDialsAndAClientOnlyDials(t *testing.T) {
	t.Parallel()
	ca, node := newNode(t, "a")
	again, err := certs.ReadCA(save(t, ca.Cert), save(t, ca.Key))
	require.NoError(t, err)
	client, err := again.Client("anna", tomorrow())
	require.NoError(t, err)
	verify := func(p certs.Pair, host string, usage x509.ExtKeyUsage) error {
		s, err := certs.Open(certs.Files{Cert: save(t, p.Cert), Key: save(t, p.Key), CA: save(t, ca.Cert)}, nil)
		require.NoError(t, err)
		_, err = s.Certificate().Leaf.Verify(x509.VerifyOptions{Roots: s.Authorities(), DNSName: host, KeyUsages: []x509.ExtKeyUsage{usage}})
		return err
	}
	for _, host := range []string{"a", "localhost", "127.0.0.1", "::1", "kv.example.com", "192.0.2.1", "2001:db8::1"} {
		require.NoError(t, verify(node, host, x509.ExtKeyUsageServerAuth))
	}
	require.Error(t, verify(node, "b", x509.ExtKeyUsageServerAuth))
	require.NoError(t, verify(node, "", x509.ExtKeyUsageClientAuth))
	require.NoError(t, verify(client, "", x509.ExtKeyUsageClientAuth))
	require.Error(t, verify(client, "", x509.ExtKeyUsageServerAuth))
	_, err = certs.ReadCA(save(t, node.Cert), save(t, node.Key))
	require.ErrorContains(t, err, "not a CA certificate")
}

func TestARenewalCountsOnceBothFilesFit(t *testing.T) {
	t.Parallel()
	_, old := newNode(t, "old")
	_, renewed := newNode(t, "renewed")
	var log bytes.Buffer
	files := certs.Files{Cert: save(t, old.Cert), Key: save(t, old.Key)}
	s, err := certs.Open(files, slog.New(slog.NewTextHandler(&log, nil)))
	require.NoError(t, err)

	require.NoError(t, os.Rename(save(t, renewed.Key), files.Key))
	for range 2 {
		require.Equal(t, "old", s.Certificate().Leaf.Subject.CommonName)
	}
	require.Equal(t, 1, strings.Count(log.String(), "keeping the previous ones"))
	require.ErrorContains(t, s.Reload(), "not a certificate and its key")

	require.NoError(t, os.WriteFile(files.Cert, renewed.Cert, 0o600))
	require.Equal(t, "renewed", s.Certificate().Leaf.Subject.CommonName)
}

func TestFilesAreReadAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	_, pair := newNode(t, "a")
	both := string(pair.Key) + string(pair.Cert)
	for _, text := range []string{
		"\ufeff" + strings.ReplaceAll(both, "\n", "\r\n"), "\xff\xfe" + strings.Join(strings.Split(both, ""), "\x00") + "\x00",
		"Bag Attributes\n" + strings.TrimSpace(both), strings.ReplaceAll(both, "\n", " \n\n    "),
	} {
		path := save(t, text)
		_, err := certs.Open(certs.Files{Cert: path, Key: path, CA: path}, nil)
		require.NoError(t, err, text)
	}
}

func TestAWrongFileIsRefusedWithItsCause(t *testing.T) {
	t.Parallel()
	_, pair := newNode(t, "a")
	cert, key := save(t, pair.Cert), save(t, pair.Key)
	der, _ := pem.Decode(pair.Cert)
	for want, files := range map[string]certs.Files{
		"go together":        {Cert: cert},
		"is it the right":    {Cert: key, Key: cert},
		"Convert DER":        {CA: save(t, der.Bytes)},
		"cut off or damaged": {CA: save(t, string(pair.Cert)+string(pair.Cert[:100]))},
		"has a passphrase":   {Cert: cert, Key: save(t, strings.ReplaceAll(string(pair.Key), "PRIVATE", "ENCRYPTED PRIVATE"))},
	} {
		_, err := certs.Open(files, nil)
		require.ErrorContains(t, err, want)
	}
}
