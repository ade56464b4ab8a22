package access

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/goccy/go-yaml"

	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/signup"
)

// Issuer is an identity provider in a File. Whoever has a valid token from it is an end user, whose name
// is that of the issuer, a colon, and the token's subject.
type Issuer struct {
	Name string `yaml:"name"`
	// Issuer must equal a token's claim "iss", and one of Audiences must be in its claim "aud".
	Issuer    string    `yaml:"issuer"`
	Audiences Audiences `yaml:"audience"`
	// AudienceClaim is "azp" or "client_id". That claim then stands in for "aud" in a token that has none.
	AudienceClaim string `yaml:"audience_claim,omitempty"`
	// RefuseBoundTokens refuses tokens with the claim "cnf". A node checks no proof of possession, so without this
	// it accepts such a token from whoever has stolen it.
	RefuseBoundTokens bool `yaml:"refuse_bound_tokens,omitempty"`
	// Require lists conditions that a token must all meet, such as "aal=aal2"; see [issuer.Requirement]. Release 0.4.0 refuses this field.
	Require []string `yaml:"require,omitempty"`
	// Keys is the URL or file of a JSON Web Key Set, and Secret the file of a shared secret for HS256. Files
	// are relative to the users file. If both are empty, the keys are found by OpenID Connect discovery.
	Keys   string `yaml:"keys,omitempty"`
	Secret string `yaml:"secret,omitempty"`
	// Read and Write are like those of a User, but a prefix may contain claims, as in "notes:user/{sub}/".
	Read  []string `yaml:"read,omitempty"`
	Write []string `yaml:"write,omitempty"`
	// Spaces names the strong table that has the members of this issuer's spaces. A space has the prefix space/ID/ in the
	// Shared and Authored tables. In the latter, each member writes only space/ID/SUBJECT/.
	Spaces   string   `yaml:"spaces,omitempty"`
	Shared   []string `yaml:"shared,omitempty"`
	Authored []string `yaml:"authored,omitempty"`
	// Held has prefixes like those of Write. Under them, a user gets the role Write on each record that names her as a
	// holder, also in the tables HeldWith; see package holders. Release 0.4.0 refuses these fields.
	Held     []string `yaml:"held,omitempty"`
	HeldWith []string `yaml:"held_with,omitempty"`
	Limits   Limits   `yaml:"limits,omitempty"`

	policy signup.Policy
	// comments holds the YAML comments inside the entry, by path relative to it.
	comments yaml.CommentMap
}

// Limits is what one end user may ask of one node. Zero means the default.
type Limits struct {
	// RequestsPerSecond counts each key of a batch, and each pushed write, as a request. Default 100.
	RequestsPerSecond uint32 `yaml:"requests_per_second,omitempty"`
	// Streams limits the watches, scans and feeds that are open at once. Default 32.
	Streams uint32 `yaml:"streams,omitempty"`
	// NewDevicesPerDay limits the devices that write for the first time. Default 20.
	NewDevicesPerDay uint32 `yaml:"new_devices_per_day,omitempty"`
	// CPUPercent is the share of one processor that scans and merges may take. Default 10.
	CPUPercent uint32 `yaml:"cpu_percent,omitempty"`
	// ValueBytes limits a value, and StoredBytes the keys of one prefix together. Defaults 1 MiB and 16 MiB.
	ValueBytes  Size `yaml:"value_bytes,omitempty"`
	StoredBytes Size `yaml:"stored_bytes,omitempty"`
	// ContentValueBytes and ContentStoredBytes replace them in content tables. Defaults 16 MiB and 256 MiB.
	ContentValueBytes  Size `yaml:"content_value_bytes,omitempty"`
	ContentStoredBytes Size `yaml:"content_stored_bytes,omitempty"`
	// HeldBytes and ContentHeldBytes replace the limits on a prefix for a held one, which a whole company shares.
	// Defaults 1 GiB and 16 GiB.
	HeldBytes        Size `yaml:"held_bytes,omitempty"`
	ContentHeldBytes Size `yaml:"content_held_bytes,omitempty"`

	// Spaces limits the existing spaces that a user has created, and Memberships those that the user belongs to.
	// Like the following limits, they apply to the whole cluster. Defaults 20 and 1000.
	Spaces      uint32 `yaml:"spaces,omitempty"`
	Memberships uint32 `yaml:"memberships,omitempty"`
	// DeletedSpaces is how many of a user's spaces can be deleted before the user may create no more. Default 1000.
	DeletedSpaces uint32 `yaml:"deleted_spaces,omitempty"`
	// SpaceMembers and SpaceInvitations limit one space. Defaults 1000 and 100.
	SpaceMembers     uint32 `yaml:"space_members,omitempty"`
	SpaceInvitations uint32 `yaml:"space_invitations,omitempty"`
	// SharesPerDay limits the spaces and invitations that a user makes. Default 100.
	SharesPerDay uint32 `yaml:"shares_per_day,omitempty"`
	// SpaceBytes limits the keys of all spaces that a user has created, and ContentSpaceBytes those in content tables.
	// Defaults 64 MiB and 1 GiB.
	SpaceBytes        Size `yaml:"space_bytes,omitempty"`
	ContentSpaceBytes Size `yaml:"content_space_bytes,omitempty"`
}

func (l Limits) withDefaults() Limits {
	return Limits{
		RequestsPerSecond: cmp.Or(l.RequestsPerSecond, 100), Streams: cmp.Or(l.Streams, 32),
		NewDevicesPerDay: cmp.Or(l.NewDevicesPerDay, 20), CPUPercent: cmp.Or(l.CPUPercent, 10),
		ValueBytes: cmp.Or(l.ValueBytes, 1<<20), StoredBytes: cmp.Or(l.StoredBytes, 16<<20),
		ContentValueBytes: cmp.Or(l.ContentValueBytes, 16<<20), ContentStoredBytes: cmp.Or(l.ContentStoredBytes, 256<<20),
		HeldBytes: cmp.Or(l.HeldBytes, 1<<30), ContentHeldBytes: cmp.Or(l.ContentHeldBytes, 16<<30),
		Spaces: cmp.Or(l.Spaces, 20), Memberships: cmp.Or(l.Memberships, 1000), SharesPerDay: cmp.Or(l.SharesPerDay, 100),
		SpaceMembers: cmp.Or(l.SpaceMembers, 1000), SpaceInvitations: cmp.Or(l.SpaceInvitations, 100), DeletedSpaces: cmp.Or(l.DeletedSpaces, 1000),
		SpaceBytes: cmp.Or(l.SpaceBytes, 64<<20), ContentSpaceBytes: cmp.Or(l.ContentSpaceBytes, 1<<30),
	}
}

// Size is a number of bytes.
type Size int64

// String returns the size in the largest unit that divides it, as in "16MiB".
func (s Size) String() string {
	return units.FormatBytes(int64(s))
}

// MarshalYAML writes the result of String.
func (s Size) MarshalYAML() ([]byte, error) { return []byte(s.String()), nil }

// Patterns returns a pointer to the issuer's grants for the role Read or Write.
func (i *Issuer) Patterns(role Role) *[]string { return [...]*[]string{&i.Read, &i.Write}[role-Read] }

// Check returns an error unless the entry is valid by itself. It reads no file, and contacts no provider.
func (i *Issuer) Check() error {
	switch {
	case i.Name == "":
		return errors.New("this issuer has no name")
	case CheckName(i.Name) != nil:
		return errBadIssuerName
	case i.Issuer == "":
		return errors.New("the issuer is missing: give the claim iss of the provider's tokens")
	case len(i.Audiences) == 0 || slices.Contains(i.Audiences, ""):
		return errors.New("the audience is missing: give the claim aud of the provider's tokens for this application")
	case i.AudienceClaim != "" && !slices.Contains(issuer.AudienceClaims(), i.AudienceClaim):
		return errors.New("bad audience claim: give azp or client_id, or leave it out if the tokens have the claim aud")
	}
	for _, grant := range slices.Concat(i.Read, i.Write) {
		if err := checkTemplate(grant); err != nil {
			return err
		}
	}
	for _, text := range i.Require {
		if err := checkRequirement(text); err != nil {
			return err
		}
	}
	return cmp.Or(i.checkSpaces(), i.checkHeld(), i.checkPolicy(), i.location("").Check())
}

func checkRequirement(text string) error {
	_, err := issuer.ParseRequirement(text)
	return err
}

var errBadIssuerName = errors.New("bad issuer name: use 1 to 64 letters, digits, '-', '_', '.' or '@', starting with a letter or digit")

func checkTemplate(grant string) error {
	t, err := issuer.ParseTemplate(grant)
	if err != nil {
		return err
	}
	if err := CheckGrant(Write, t.Example()); err != nil {
		if len(t.Claims()) > 0 {
			return fmt.Errorf("the grant %.80q expands to a %w", grant, err)
		}
		return err
	}
	return nil
}

// location returns where the keys are, for a users file in dir.
func (i *Issuer) location(dir string) issuer.Location {
	return issuer.Location{Issuer: i.Issuer, Keys: i.Keys, Secret: i.Secret}.Within(dir)
}

// templates returns the valid ones among an issuer's grants.
func templates(grants ...[]string) (all []issuer.Template) {
	for _, grant := range slices.Concat(grants...) {
		if t, err := issuer.ParseTemplate(grant); err == nil {
			all = append(all, t)
		}
	}
	return all
}

// Issuer returns the issuer with the given name, or nil.
func (f *File) Issuer(name string) *Issuer {
	if i := slices.IndexFunc(f.Issuers, func(i *Issuer) bool { return i.Name == name }); i >= 0 {
		return f.Issuers[i]
	}
	return nil
}

// maxTemplates bounds the grants of all issuers, because each pair of them is compared.
const maxTemplates = 1000

// checkIssuers returns an error if the issuers, each of which is valid, cannot be combined.
func (f *File) checkIssuers() error {
	var all []issuer.Template
	for n, i := range f.Issuers {
		for _, earlier := range f.Issuers[:n] {
			switch {
			case earlier.Name == i.Name:
				return fmt.Errorf("two issuers have the name %s: rename one", i.Name)
			case earlier.Issuer == i.Issuer && earlier.Audiences.overlap(i.Audiences):
				return fmt.Errorf("the issuers %s and %s accept the same tokens: put their grants into one entry", earlier.Name, i.Name)
			}
		}
		all = slices.Concat(all, templates(i.Read, i.Write), i.heldTemplates())
	}
	if len(all) > maxTemplates {
		return fmt.Errorf("the issuers have %d grants, and the limit is %d: use patterns for the tables", len(all), maxTemplates)
	}
	for n, t := range all {
		for _, earlier := range all[:n] {
			if err := earlier.Check(t); err != nil {
				return err
			}
		}
	}
	return cmp.Or(f.checkSpaceTables(all), f.checkHeldPrefixes())
}

// Warnings describes what is valid in the file, but may not be intended.
func (f *File) Warnings() (warnings []string) {
	for n, i := range f.Issuers {
		if issuer.IsMultiTenant(i.Issuer) {
			warnings = append(warnings, fmt.Sprintf("nobody can log in with the issuer %s, because %v", i.Name, issuer.ErrMultiTenant))
		}
		own := templates(i.Read, i.Write)
		if a, b, ok := findPair(own, own, issuer.Template.MixesSubjects); ok {
			warnings = append(warnings, fmt.Sprintf("the grants %s and %s of the issuer %s cover the same keys, so a claim can grant a user's own keys: "+
				"unless it lists users, begin each grant with its own word, as in user/{sub}/ and team/{teams}/", a, b, i.Name))
		}
		for _, earlier := range f.Issuers[:n] {
			if a, _, ok := findPair(own, templates(earlier.Read, earlier.Write), issuer.Template.SharesKeysWith); ok {
				warnings = append(warnings, fmt.Sprintf("users of the issuers %s and %s who have equal claims share the keys of %s: "+
					"if they are different people, give each issuer its own prefix", earlier.Name, i.Name, a))
			}
		}
	}
	return warnings
}

func findPair(some, others []issuer.Template, match func(a, b issuer.Template) bool) (a, b issuer.Template, ok bool) {
	for _, a := range some {
		for _, b := range others {
			if match(a, b) {
				return a, b, true
			}
		}
	}
	return a, b, false
}
