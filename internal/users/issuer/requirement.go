package issuer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Requirement is a condition on one claim, written as "aal=aal2" or "firebase.sign_in_provider!=anonymous".
//
// If the claim is a list, "=" asks that it contains the value, and "!=" that it does not. A token without the claim
// meets neither, so that a misspelled name refuses everybody instead of nobody.
type Requirement struct {
	claim, value string
	isNegated    bool
}

// ParseRequirement parses CLAIM=VALUE or CLAIM!=VALUE. The claim is named as for [Token.Values].
func ParseRequirement(text string) (Requirement, error) {
	claim, value, _ := strings.Cut(text, "=")
	claim, isNegated := strings.CutSuffix(claim, "!")
	// A claim would differ from the value of "role!= guest" or "role!==guest" in every token.
	hasStrayCharacters := strings.ContainsAny(claim, " {}") || strings.TrimSpace(value) != value || strings.HasPrefix(value, "=")
	if claim == "" || value == "" || hasStrayCharacters {
		return Requirement{}, fmt.Errorf("bad requirement %.80q: write CLAIM=VALUE or CLAIM!=VALUE, as in aal=aal2", text)
	}
	return Requirement{claim: claim, value: value, isNegated: isNegated}, nil
}

// Check returns an error unless the token meets the requirement.
func (r Requirement) Check(t *Token) error {
	values, ok := t.comparableValues(r.claim)
	switch hasValue := slices.Contains(values, r.value); {
	case !ok:
		return fmt.Errorf("the token has no claim %s with a string, an integer or a boolean, which this application requires: have the provider add it", r.claim)
	case r.isNegated && hasValue:
		return fmt.Errorf("the token's claim %s has the value %q, which this application refuses: log in another way", r.claim, r.value)
	case !r.isNegated && !hasValue:
		return fmt.Errorf("the token's claim %s lacks the value %q, which this application requires: complete the login, and get a new token", r.claim, r.value)
	}
	return nil
}

// comparableValues is like Values, but includes booleans. ok is false if the claim is missing, or has any other value.
func (t *Token) comparableValues(name string) (values []string, ok bool) {
	claim := find(t.claims, name)
	// Scopes are one string with spaces (RFC 8693, section 4.2), which Entra calls "scp".
	if scopes, isText := claim.(string); isText && (name == "scope" || name == "scp") {
		return strings.Fields(scopes), true
	}
	for _, item := range listOf(claim) {
		value := scalarOf(item)
		if flag, isBoolean := item.(bool); isBoolean {
			value = strconv.FormatBool(flag)
		}
		if value == "" && item != "" {
			return nil, false
		}
		values = append(values, value)
	}
	return values, true
}
