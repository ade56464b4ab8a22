package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/bcrypt"
)

// MaxPasswordBytes is as much of a password as bcrypt looks at.
const MaxPasswordBytes = 72

// maxCost keeps the check of one password to about a second.
const maxCost = 14

// A token says what it is, so that scanners for leaked secrets can find it.
const (
	tokenPrefix     = "kvn_"
	tokenHashPrefix = "sha256:"
)

var (
	passwordHashForm = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)
	tokenHashForm    = regexp.MustCompile(`^` + tokenHashPrefix + `[0-9a-f]{64}$`)
)

// HashPassword returns what a File keeps of a password: its salted hash by bcrypt.
func HashPassword(password string) (string, error) {
	switch {
	case password == "" || len(password) > MaxPasswordBytes:
		return "", fmt.Errorf("a password has 1 to %d bytes, and this one has %d", MaxPasswordBytes, len(password))
	case !utf8.ValidString(password) || strings.ContainsFunc(password, unicode.IsControl):
		return "", errors.New("a password is one line of UTF-8 without control characters")
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		return "", fmt.Errorf("hash password: %w", err)
	}
	return string(hash), nil
}

// NewToken returns a token of 128 random bits or more, and what a File keeps of it.
func NewToken() (token, hash string) {
	token = tokenPrefix + rand.Text()
	return token, hashToken(token)
}

// TokenID is the short name of a token's hash, for people.
func TokenID(hash string) string {
	return fmt.Sprintf("%.8s", strings.TrimPrefix(hash, tokenHashPrefix))
}

func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return tokenHashPrefix + hex.EncodeToString(sum[:])
}

// isPassword refuses what bcrypt would take for another password: it cuts one that is too long, and
// repeats one with NUL between.
func isPassword(hash, password string) bool {
	return len(password) <= MaxPasswordBytes && !strings.Contains(password, "\x00") &&
		bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
}

func checkPasswordHash(hash string) error {
	cost, err := bcrypt.Cost([]byte(hash))
	switch {
	case err != nil || !passwordHashForm.MatchString(hash):
		return errors.New("this is no bcrypt hash, and the file keeps no password itself: remove it, and use 'kvnode user passwd'")
	case cost > maxCost:
		return fmt.Errorf("this hash has the cost %d, and a node checks up to %d: remove it, and use 'kvnode user passwd'", cost, maxCost)
	}
	return nil
}

func checkTokenHash(hash string) error {
	if !tokenHashForm.MatchString(hash) {
		return errors.New("this is not 'sha256:' and 64 hex digits, and the file keeps no token itself: remove it, and use 'kvnode user token'")
	}
	return nil
}
