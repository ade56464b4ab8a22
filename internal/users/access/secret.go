package access

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/bcrypt"
)

// MaxPasswordBytes is the maximum length of a password. It is the limit of bcrypt.
const MaxPasswordBytes = 72

// maxCost is the highest bcrypt cost accepted. It keeps one verification to about a second.
const maxCost = 14

// Tokens have a fixed prefix, so that scanners for leaked secrets can recognize them.
const (
	tokenPrefix     = "kvn_"
	tokenHashPrefix = "sha256:"
	// randomChars is the length of a token's random part, which has 130 bits.
	randomChars = 26
)

var (
	passwordHashForm = regexp.MustCompile(`^\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}$`)
	tokenHashForm    = regexp.MustCompile(`^` + tokenHashPrefix + `[0-9a-f]{64}$`)
)

// HashPassword returns the salted bcrypt hash of a password, as stored in a File.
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

// NewToken returns an access token with at least 128 random bits, and the hash to store in a File.
func NewToken() (token, hash string) { return NewTokenFor("") }

// NewTokenFor is NewToken for a token that ends with its user's name, in base32 like the rest. Nodes ignore the name.
// It lets a device tell without a network whether a new token belongs to the same user as its last one.
func NewTokenFor(user string) (token, hash string) {
	token = tokenPrefix + rand.Text()[:randomChars] + nameEncoding().EncodeToString([]byte(user))
	return token, hashToken(token)
}

// DescribeToken returns the hash of a token, and the name that NewTokenFor has put into it or "". The name
// proves nothing.
func DescribeToken(token string) (hash, user string) {
	body, hasPrefix := strings.CutPrefix(token, tokenPrefix)
	name, err := nameEncoding().DecodeString(body[min(randomChars, len(body)):])
	if hasPrefix && err == nil && CheckName(string(name)) == nil {
		user = string(name)
	}
	return hashToken(token), user
}

func nameEncoding() *base32.Encoding { return base32.StdEncoding.WithPadding(base32.NoPadding) }

// TokenID returns a short form of a token's hash, for display.
func TokenID(hash string) string {
	return fmt.Sprintf("%.8s", strings.TrimPrefix(hash, tokenHashPrefix))
}

func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return tokenHashPrefix + hex.EncodeToString(sum[:])
}

// isPassword verifies a password. It refuses inputs that bcrypt would confuse with another
// password: bcrypt truncates long ones, and repeats short ones with NUL in between.
func isPassword(hash, password string) bool {
	return len(password) <= MaxPasswordBytes && !strings.Contains(password, "\x00") &&
		bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
}

func checkPasswordHash(hash string) error {
	cost, err := bcrypt.Cost([]byte(hash))
	switch {
	case err != nil || !passwordHashForm.MatchString(hash):
		return errors.New("this is not a bcrypt hash, and the file never stores a password itself: remove it, and use 'kvnode user passwd'")
	case cost > maxCost:
		return fmt.Errorf("this hash has the cost %d, and a node checks up to %d: remove it, and use 'kvnode user passwd'", cost, maxCost)
	}
	return nil
}

func checkTokenHash(hash string) error {
	if !tokenHashForm.MatchString(hash) {
		return errors.New("this is not 'sha256:' and 64 hex digits, and the file never stores a token itself: remove it, and use 'kvnode user token'")
	}
	return nil
}
