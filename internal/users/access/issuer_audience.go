package access

import "slices"

// Audiences are the values of the claim "aud" that an issuer accepts. A token needs one of them.
type Audiences []string

// MarshalYAML writes a single audience as text, which is the only form that nodes of release 0.4.0 read.
func (a Audiences) MarshalYAML() (any, error) {
	if len(a) == 1 {
		return a[0], nil
	}
	return []string(a), nil
}

func (a Audiences) overlap(other Audiences) bool {
	return slices.ContainsFunc(a, func(audience string) bool { return slices.Contains(other, audience) })
}
