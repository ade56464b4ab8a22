package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/input"
)

// maxFileBytes is many times the size of a bundle of all public CAs.
const maxFileBytes = 4 << 20

// PEM block types. That of a key may be prefixed with the name of an algorithm.
const (
	certificateBlock = "CERTIFICATE"
	keyBlock         = "PRIVATE KEY"
)

func (p Pair) parse() (*tls.Certificate, error) {
	parsed, err := tls.X509KeyPair(p.Cert, p.Key)
	if err == nil && parsed.Leaf == nil { // a GODEBUG setting can leave Leaf unset
		parsed.Leaf, err = x509.ParseCertificate(parsed.Certificate[0])
	}
	if err != nil {
		return nil, fmt.Errorf("these are not a certificate and its key: %w", err)
	}
	return &parsed, nil
}

func readPair(certFile, keyFile string) (Pair, error) {
	cert, err := readPEM(certFile, certificateBlock)
	if err != nil {
		return Pair{}, err
	}
	key, err := readPEM(keyFile, keyBlock)
	return Pair{Cert: cert, Key: key}, err
}

func readPool(path string) (*x509.CertPool, error) {
	text, err := readPEM(path, certificateBlock)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("the certificate in %s is damaged: copy the file again", path)
	}
	return pool, nil
}

// readPEM returns the file's blocks of one type. It fails if there are none.
func readPEM(path, kind string) ([]byte, error) {
	text, err := readText(path)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", strings.ToLower(kind), err)
	}
	var found []byte
	begun := bytes.Count(text, []byte("-----BEGIN "))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		begun--
		if !strings.HasSuffix(block.Type, kind) {
			continue
		}
		if strings.Contains(block.Type+block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, fmt.Errorf("the key in %s has a passphrase: 'openssl pkey -in FILE -out NEW' writes it without", path)
		}
		found = append(found, pem.EncodeToMemory(block)...)
	}
	switch {
	case begun > 0:
		return nil, fmt.Errorf("%s is cut off or damaged: copy the file again", path)
	case found == nil:
		return nil, fmt.Errorf("%s has no line '-----BEGIN %s-----': is it the right file? Convert DER and PKCS #12 to PEM with openssl", path, kind)
	}
	return found, nil
}

// readText returns a file's text without the stray white space and byte order marks that editors
// and pasting add.
func readText(path string) ([]byte, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if err := errors.Join(err, in.Close()); err != nil {
		return nil, err
	}
	if len(raw) > maxFileBytes {
		return nil, fmt.Errorf("%s has more than 4 MiB, which is the limit", path)
	}
	text, err := input.Text(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var lines []byte
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		lines = append(append(lines, bytes.Trim(line, " \t\ufeff")...), '\n')
	}
	return lines, nil
}
