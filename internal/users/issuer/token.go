package issuer

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/go-jose/go-jose/v4"
)

const (
	// MaxTokenBytes bounds a token, and with it the work of a login.
	MaxTokenBytes = 16 << 10
	// Tolerance allows for the difference between the clocks of a provider and a node.
	Tolerance = time.Minute
	// maxSubjectBytes is the limit of OpenID Connect Core, section 2.
	maxSubjectBytes = 255
	// maxSeconds is the end of the year 9999. Later times cannot be written as JSON, and are probably in milliseconds.
	maxSeconds = 253402300799 - 2*60
)

// ErrExpired refuses a token whose time is over.
var ErrExpired = errors.New("the token has expired: get a new one from the identity provider")

// Token is a decoded token. Nothing in it can be trusted until a [Source] has verified it.
type Token struct {
	Issuer, Subject string
	Audience        []string
	// Expires is the claim "exp". NotBefore is "nbf", or zero.
	Expires, NotBefore time.Time

	signed *jose.JSONWebSignature
	claims map[string]any
}

// IsToken reports whether text looks like a signed or encrypted JWT, and not like one of kvnode's own tokens.
func IsToken(text string) bool { return strings.Count(text, ".") >= 2 }

// ParseToken decodes a token, and checks that it has the required claims.
func ParseToken(text string) (*Token, error) {
	if len(text) > MaxTokenBytes {
		return nil, fmt.Errorf("the token has %d bytes, and the limit is %d: have the provider put fewer claims into it", len(text), MaxTokenBytes)
	}
	signed, err := jose.ParseSignedCompact(text, []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA, jose.HS256,
	})
	if wrong, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return nil, fmt.Errorf("the token has the algorithm %.20q: have the provider sign it with RS256, ES256 or EdDSA", wrong.Got)
	}
	if err != nil {
		return nil, errors.New("the token is not a signed JWT: ask the provider for an access token with this application's audience")
	}
	if err := checkType(signed.Signatures[0].Header); err != nil {
		return nil, err
	}
	t := &Token{signed: signed}
	decoder := json.NewDecoder(bytes.NewReader(signed.UnsafePayloadWithoutVerification()))
	decoder.UseNumber() // a float would round large IDs to those of other users
	if decoder.Decode(&t.claims) != nil {
		return nil, errors.New("the token's claims are not a JSON object")
	}
	// The type is optional in a logout token, but this event is not (OpenID Connect Back-Channel Logout 1.0, section 2.4).
	if events, _ := t.claims["events"].(map[string]any); events["http://schemas.openid.net/event/backchannel-logout"] != nil {
		return nil, errors.New("this is a logout token: send an access token or an ID token")
	}
	return t, t.readRegisteredClaims()
}

// Payload returns the claims of a token that ParseToken has accepted, as they were signed.
func Payload(text string) []byte {
	_, rest, _ := strings.Cut(text, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, _ := base64.RawURLEncoding.DecodeString(encoded) // ParseToken has decoded it before
	return payload
}

// checkType refuses what an issuer has signed for another purpose, such as a logout token (RFC 8725, section 3.11).
func checkType(h jose.Header) error {
	name, _ := h.ExtraHeaders[jose.HeaderType].(string)
	if kind := strings.TrimPrefix(strings.ToLower(name), "application/"); strings.HasSuffix(kind, "+jwt") && kind != "at+jwt" {
		return fmt.Errorf("the token has the type %.40q: send an access token or an ID token", name)
	}
	return nil
}

func (t *Token) readRegisteredClaims() error {
	var hasExpiry, hasStart bool
	t.Issuer, _ = t.claims["iss"].(string)
	t.Subject, t.Audience = scalarOf(t.claims["sub"]), t.Values("aud")
	t.Expires, hasExpiry = timeOf(t.claims["exp"])
	t.NotBefore, hasStart = timeOf(t.claims["nbf"])
	var lacking string
	switch {
	case t.Issuer == "":
		lacking = "iss"
	case t.Subject == "" && t.claims["sub"] != nil && t.claims["sub"] != "":
		return errors.New("the token's claim sub is not an integer or a string without control characters: have the provider send the user's ID")
	case t.Subject == "":
		lacking = "sub"
	case !hasExpiry:
		lacking = "exp"
	case t.Expires.Unix() == maxSeconds:
		return errors.New("the token's claim exp is thousands of years away: give it in seconds, not in milliseconds")
	case !hasStart && t.claims["nbf"] != nil:
		return errors.New("the token's claim nbf is not a number of seconds")
	case len(t.Subject) > maxSubjectBytes:
		return fmt.Errorf("the token's claim sub has more than %d bytes", maxSubjectBytes)
	default:
		return nil
	}
	return fmt.Errorf("the token has no valid claim %s: have the provider add it, or send the token of a user who has logged in", lacking)
}

func timeOf(claim any) (time.Time, bool) {
	number, _ := claim.(json.Number)
	seconds, err := number.Float64()
	if err != nil {
		return time.Time{}, false
	}
	return time.UnixMilli(int64(min(max(seconds, 0), maxSeconds) * 1000)).UTC(), true
}

// AudienceClaims returns the claims that can stand in for "aud". They name the application that got the token.
func AudienceClaims() []string { return []string{"azp", "client_id"} }

// CheckAudience returns an error unless the token names one of the audiences. fallback is one of AudienceClaims, or empty.
// It counts only in a token without "aud", because the same application may also get tokens for other services.
func (t *Token) CheckAudience(audiences []string, fallback string) error {
	audienceClaim, named := "aud", t.Audience
	lacksAudience := t.claims["aud"] == nil
	if lacksAudience && fallback != "" {
		audienceClaim, named = fallback, t.Values(fallback)
	}
	switch {
	case slices.ContainsFunc(audiences, func(audience string) bool { return slices.Contains(named, audience) }):
		return nil
	case len(named) > 0:
		return fmt.Errorf("the token is for the audience %.200q: ask the provider for one for %s", strings.Join(named, ", "), oneOf(audiences))
	}
	for _, claim := range AudienceClaims() {
		if values := t.Values(claim); lacksAudience && len(values) > 0 {
			return fmt.Errorf("the token has no claim aud: if %.200q is your application, make that the issuer's audience, "+
				"and set 'audience_claim: %s' in the users file", values[0], claim)
		}
	}
	return fmt.Errorf("the token has no valid claim %s: have the provider add it, or send the token of a user who has logged in", audienceClaim)
}

func oneOf(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, " or ")
}

// IsBound reports whether the token is meant to be valid only with the proof of a key (RFC 7800), as with DPoP.
func (t *Token) IsBound() bool { return t.claims["cnf"] != nil }

// IsPending reports whether the provider says that the login is not complete. Clerk issues such tokens while the user
// still has to set up a second factor, replace a compromised password or choose an organization.
func (t *Token) IsPending() bool { return t.claims["sts"] == "pending" }

// DisplayName returns the name under which other people may see the user, or "". It never falls back to the claim "email".
func (t *Token) DisplayName() string {
	// Supabase keeps the name in user_metadata, and an access token of Cognito has only the username.
	for _, claim := range []string{"name", "user_metadata.full_name", "user_metadata.name", "preferred_username", "username"} {
		if names := t.Values(claim); len(names) > 0 {
			return names[0]
		}
	}
	return ""
}

// CheckTime returns an error unless the token is valid now.
func (t *Token) CheckTime(now time.Time) error {
	switch {
	case !now.Before(t.Expires.Add(Tolerance)):
		return ErrExpired
	case now.Before(t.NotBefore.Add(-Tolerance)):
		return fmt.Errorf("the token is not valid before %s: check the clocks of the provider and the node", t.NotBefore.Format(time.RFC3339))
	}
	return nil
}

// Values returns the distinct values of a claim that is a string, an integer or a list of them. Other values
// are left out. A name may lead into nested objects, as "app_metadata.teams" does, and may end in ".*" for the
// names of an object's members.
func (t *Token) Values(name string) []string {
	var values []string
	isListed := map[string]bool{}
	for _, item := range listOf(find(t.claims, name)) {
		if value := scalarOf(item); value != "" && !isListed[value] {
			isListed[value] = true
			values = append(values, value)
		}
	}
	return values
}

func listOf(claim any) []any {
	if list, ok := claim.([]any); ok {
		return list
	}
	return []any{claim}
}

// find prefers the longest member name, because names that are URLs contain dots themselves:
// "https://example.com/app.teams" may be the member "teams" of "https://example.com/app".
func find(object map[string]any, name string) any {
	if claim, ok := object[name]; ok {
		return claim
	}
	if name == "*" {
		return memberNames(object)
	}
	for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if inner, ok := object[name[:dot]].(map[string]any); ok {
			return find(inner, name[dot+1:])
		}
	}
	return nil
}

// memberNames leaves out the members that are false, zero, null or empty, since {"admin": false} denies that role.
func memberNames(object map[string]any) (names []any) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		text, _ := json.Marshal(object[name]) //nolint:errchkjson // it was decoded from JSON
		if !slices.Contains([]string{`false`, `0`, `null`, `""`, `[]`, `{}`}, string(text)) {
			names = append(names, name)
		}
	}
	return names
}

// scalarOf returns a string or an integer as text, and otherwise "". The JSON decoder turns all invalid
// characters into U+FFFD, so a string with that character could stand for several users.
func scalarOf(claim any) string {
	switch claim := claim.(type) {
	case string:
		if !strings.ContainsFunc(claim, func(r rune) bool { return unicode.IsControl(r) || r == unicode.ReplacementChar }) {
			return claim
		}
	case json.Number:
		if !strings.ContainsAny(string(claim), ".eE") {
			return string(claim)
		}
	}
	return ""
}
