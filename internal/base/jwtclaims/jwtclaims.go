// Package jwtclaims reads whom the token of an identity provider (RFC 7519) names. It verifies nothing, so it is
// only for clients, which look at their own tokens.
package jwtclaims

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// Subject returns a text that is the same for two tokens exactly if they have the same issuer, audiences and
// subject. A node that accepts both takes them for the same user. ok is false if the token is not a JWT with an
// issuer and a subject.
func Subject(token string) (subject string, ok bool) {
	var quoted []byte
	for _, claim := range namesOf(token) {
		quoted = strconv.AppendQuote(quoted, claim)
	}
	return string(quoted), quoted != nil
}

// namesOf returns a token's issuer, subject and audiences, or nil.
func namesOf(token string) []string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return nil
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	// A struct would also match "SUB", which a node ignores.
	var claims map[string]json.RawMessage
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return nil
	}
	issuer, sub, audiences := stringsOf(claims["iss"]), stringsOf(claims["sub"]), stringsOf(claims["aud"])
	if len(issuer) != 1 || len(sub) != 1 || sub[0] == "" {
		return nil
	}
	slices.Sort(audiences)
	if len(audiences) == 0 { // a node then selects the issuer's entry by one of these
		audiences = slices.Concat(stringsOf(claims["azp"]), stringsOf(claims["client_id"]))
	}
	return slices.Concat(issuer, sub, audiences)
}

// stringsOf returns the elements of a claim that may be a list. Some providers have numbers as subjects, so other
// values than strings are returned as JSON.
func stringsOf(claim json.RawMessage) (all []string) {
	var list []json.RawMessage
	if len(claim) > 0 && json.Unmarshal(claim, &list) != nil {
		list = []json.RawMessage{claim}
	}
	for _, element := range list {
		var text string
		if json.Unmarshal(element, &text) != nil {
			text = string(element)
		}
		all = append(all, text)
	}
	return all
}
