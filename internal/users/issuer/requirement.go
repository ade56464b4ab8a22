package issuer

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

var (
	// plainValue leaves out the characters with which people write lists, patterns and operators. No token has the
	// value of "role!=guest,banned", "role!= guest" or "role!==guest", so such a requirement would refuse nobody.
	plainValue = sync.OnceValue(func() *regexp.Regexp { //nolint:gochecknoglobals // a constant that is too slow to compile at every start
		return regexp.MustCompile(`^[\pL\pM\pN_.:/@#+-][\pL\pM\pN_.:/@#+=-]*$`)
	})
	// quotedValue is for the values that do have such characters, as in group!="cn=guests,o=shop".
	quotedValue = regexp.MustCompile(`^"[^"]+"$`)
)

// Requirement is a condition on one claim, written as "aal=aal2" or "firebase.sign_in_provider!=anonymous".
//
// If the claim is a list, "=" asks that it contains the value, and "!=" that it does not. A token without the claim
// meets neither, so that a misspelled name refuses everybody instead of nobody. For the same reason, "!=" ignores case.
type Requirement struct {
	claim, value string
	isNegated    bool
}

// ParseRequirement parses CLAIM=VALUE or CLAIM!=VALUE. The value may be in double quotes. The claim is named as for
// [Token.Values], and its name may also lead into a list, as "fva.1" and "amr.method" do.
func ParseRequirement(text string) (Requirement, error) {
	claim, value, _ := strings.Cut(text, "=")
	claim, isNegated := strings.CutSuffix(claim, "!")
	isClaimName := claim != "" && !strings.ContainsAny(claim, " {}")
	switch {
	case !isClaimName || value == "":
		return Requirement{}, fmt.Errorf("bad requirement %.80q: write CLAIM=VALUE or CLAIM!=VALUE, as in aal=aal2", text)
	case hasScopes(claim) && strings.Contains(value, " "):
		return Requirement{}, fmt.Errorf("bad requirement %.80q: write one requirement for each scope", text)
	case !plainValue().MatchString(value) && !quotedValue.MatchString(value):
		return Requirement{}, fmt.Errorf("bad requirement %.80q: write one requirement for each value, without lists or patterns; "+
			`if a single value has such characters, put it in double quotes, as in 'group="cn=staff,o=shop"'`, text)
	}
	return Requirement{claim: claim, value: strings.Trim(value, `"`), isNegated: isNegated}, nil
}

// hasScopes reports whether a claim is one string with spaces between its values (RFC 8693, section 4.2). Entra calls it "scp".
func hasScopes(claim string) bool { return claim == "scope" || claim == "scp" }

// Check returns an error unless the token meets the requirement.
func (r Requirement) Check(t *Token) error {
	claim := findThroughLists(t.claims, r.claim)
	if claim == nil {
		return fmt.Errorf("the token has no claim %s, which this application requires: have the provider add it", r.claim)
	}
	hasValue := false
	for _, item := range r.itemsOf(claim) {
		isMatch, err := r.matches(item)
		if err != nil {
			return err
		}
		hasValue = hasValue || isMatch
	}
	switch {
	case r.isNegated && hasValue:
		return fmt.Errorf("the token's claim %s has the value %q, which this application refuses: log in another way", r.claim, r.value)
	case !r.isNegated && !hasValue:
		return fmt.Errorf("the token's claim %s lacks the value %q, which this application requires: complete the login, and get a new token", r.claim, r.value)
	}
	return nil
}

func (r Requirement) itemsOf(claim any) (items []any) {
	scopes, isText := claim.(string)
	if !isText || !hasScopes(r.claim) {
		return listOf(claim)
	}
	for scope := range strings.FieldsSeq(scopes) {
		items = append(items, scope)
	}
	return items
}

// matches compares one value of the claim with that of the requirement. It fails if the two cannot be compared.
func (r Requirement) matches(item any) (bool, error) {
	switch item := item.(type) {
	case map[string]any:
		return false, fmt.Errorf("the token's claim %s has an object, which cannot be compared: "+
			"the issuer's requirement must name one of its members, as in %[1]s.NAME", r.claim)
	case bool:
		// "is_anonymous!=yes" would otherwise be met by true as well as by false.
		if !slices.Contains([]string{"true", "false"}, strings.ToLower(r.value)) {
			return false, fmt.Errorf("the token's claim %s is a boolean: the issuer's requirement must compare it with true or false, not with %q", r.claim, r.value)
		}
		return strings.EqualFold(strconv.FormatBool(item), r.value), nil
	}
	switch value := scalarOf(item); {
	case value == "" && item != "":
		return false, fmt.Errorf("the token's claim %s cannot be compared: the issuer's requirement must name a string, an integer, a boolean or a list of them", r.claim)
	case r.isNegated:
		return strings.EqualFold(value, r.value), nil
	default:
		return value == r.value, nil
	}
}

// findThroughLists is like find, but the name may continue after that of a list.
func findThroughLists(object map[string]any, name string) any {
	if claim := find(object, name); claim != nil {
		return claim
	}
	for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name[:dot], '.') {
		if list, ok := find(object, name[:dot]).([]any); ok {
			return findInList(list, name[dot+1:])
		}
	}
	return nil
}

// findInList returns the element at a position, as for Clerk's "fva.1", or else a member of all elements, as for
// Supabase's "amr.method". It returns nil if any element lacks that member.
func findInList(list []any, name string) any {
	if position, err := strconv.ParseUint(name, 10, 16); err == nil {
		if int(position) >= len(list) {
			return nil
		}
		return list[position]
	}
	var members []any
	for _, element := range list {
		object, _ := element.(map[string]any)
		member := findThroughLists(object, name)
		if member == nil {
			return nil
		}
		members = append(members, listOf(member)...)
	}
	return members
}
