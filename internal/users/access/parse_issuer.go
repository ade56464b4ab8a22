package access

import (
	"errors"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"

	"github.com/kvnode/kvnode/internal/base/format/units"
)

func (r *reader) issuer(entry ast.Node) *Issuer {
	i := &Issuer{comments: yaml.CommentMap{}}
	for _, field := range r.fields(entry) {
		switch value := field.Value; r.text(field.Key) {
		case "name":
			i.Name = r.text(value)
		case "issuer":
			i.Issuer = r.text(value)
		case "audience":
			i.Audiences = r.audiences(value)
		case "audience_claim":
			i.AudienceClaim = r.text(value)
		case "refuse_bound_tokens":
			i.RefuseBoundTokens = r.boolean(value)
		case "require":
			i.Require = r.texts(value, checkRequirement)
		case "keys":
			i.Keys = r.text(value)
		case "secret":
			i.Secret = r.text(value)
		case "read":
			i.Read = r.texts(value, checkTemplate)
		case "write":
			i.Write = r.texts(value, checkTemplate)
		case "spaces":
			i.Spaces = r.text(value)
		case "shared":
			i.Shared = r.texts(value, checkSpaceTable)
		case "authored":
			i.Authored = r.texts(value, checkSpaceTable)
		case "held":
			i.Held = r.texts(value, checkHeldTemplate)
		case "held_with":
			i.HeldWith = r.texts(value, checkHeldTable)
		case "limits":
			i.Limits = r.limits(value)
		case "new_accounts":
			r.settings(value, i.policy.NewAccounts.Set)
		case "table_limits":
			i.policy.Tables = r.tableLimits(value)
		case "blocked":
			i.policy.Blocked = r.texts(value)
		default:
			r.check(field.Key, errors.New("unknown field; known here: name, issuer, audience, audience_claim, refuse_bound_tokens, require, keys, secret, read, write, "+
				"spaces, shared, authored, held, held_with, limits, new_accounts, table_limits, blocked"))
		}
	}
	r.check(entry, i.Check())
	return i
}

func (r *reader) audiences(node ast.Node) Audiences {
	if _, isList := node.(*ast.SequenceNode); isList {
		return r.texts(node)
	}
	return Audiences{r.text(node)}
}

// limitFields returns the fields of l by their names in the file.
func limitFields(l *Limits) (map[string]*uint32, map[string]*Size) {
	numbers := map[string]*uint32{
		"requests_per_second": &l.RequestsPerSecond, "streams": &l.Streams, "new_devices_per_day": &l.NewDevicesPerDay, "cpu_percent": &l.CPUPercent,
		"spaces": &l.Spaces, "memberships": &l.Memberships, "space_members": &l.SpaceMembers, "space_invitations": &l.SpaceInvitations,
		"shares_per_day": &l.SharesPerDay, "deleted_spaces": &l.DeletedSpaces,
	}
	sizes := map[string]*Size{
		"value_bytes": &l.ValueBytes, "stored_bytes": &l.StoredBytes,
		"content_value_bytes": &l.ContentValueBytes, "content_stored_bytes": &l.ContentStoredBytes,
		"held_bytes": &l.HeldBytes, "content_held_bytes": &l.ContentHeldBytes,
		"space_bytes": &l.SpaceBytes, "content_space_bytes": &l.ContentSpaceBytes,
	}
	return numbers, sizes
}

func (r *reader) limits(node ast.Node) (l Limits) {
	numbers, sizes := limitFields(&l)
	for _, field := range r.fields(node) {
		var given int64
		switch name := r.text(field.Key); {
		case numbers[name] != nil:
			*numbers[name] = r.number(field.Value)
			given = int64(*numbers[name])
		case sizes[name] != nil:
			size, err := units.ParseBytes(r.text(field.Value))
			r.check(field.Value, err)
			*sizes[name], given = Size(size), size
		default:
			r.check(field.Key, errors.New("unknown field; known here: requests_per_second, streams, new_devices_per_day, cpu_percent, "+
				"value_bytes, stored_bytes, content_value_bytes, content_stored_bytes, held_bytes, content_held_bytes, "+
				"spaces, deleted_spaces, memberships, space_members, space_invitations, shares_per_day, space_bytes, content_space_bytes"))
		}
		if given == 0 {
			r.check(field.Value, errors.New("a limit cannot be 0: leave it out for the default, or give a large number"))
		}
	}
	return l
}
