package access

// The rights that end users have as holders of records; see package internal/users/holders. A token gives its user
// held prefixes, and the records under them give the rights.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/kv"
)

// Holders returns the holders of all records, or nil for a nil Guard.
func (g *Guard) Holders() *holders.Registry {
	if g == nil {
		return nil
	}
	return &g.holders
}

// WithFormerHolders extends a result of OnKeys to the former holders of the keys' records. Use it only for writes whose
// answers tell nothing of a value.
func (r Right) WithFormerHolders() Right {
	r.admitsFormerHolders = true
	return r
}

// HeldPrefix is a prefix under which an end user can hold records.
type HeldPrefix struct {
	// Records is the table that names the holders.
	Records *holders.Table
	Prefix  string
}

// Holding describes a key that lies within a record under one of a user's held prefixes.
type Holding struct {
	HeldPrefix

	// Record is the key of the record.
	Record string
}

// HeldPrefixes returns the held prefixes of an end user's token that count in a table.
func (s Session) HeldPrefixes(table string) []HeldPrefix {
	return s.account().heldPrefixes(table)
}

// HeldTables returns the tables in which an end user's token has held prefixes.
func (s Session) HeldTables() (tables []string) {
	a := s.account()
	if a == nil || len(a.held) == 0 {
		return nil
	}
	for _, held := range a.held {
		tables = append(tables, held.Records.Name())
	}
	return sortedSet(append(tables, a.provider.HeldWith...))
}

// HoldingOf returns the record through which a user may write a key, if at all. ok is false if the token itself grants
// that, or the key is in no such record. The result does not depend on who holds the record now.
func (s Session) HoldingOf(table, key string) (h Holding, ok bool) {
	return s.account().holdingOf(Write, table, key)
}

// WritesAsHolder reports whether a key is a record that an end user's token itself does not let her write. That includes
// a token that has expired since the write was authorized.
func (s Session) WritesAsHolder(table, key string) bool {
	if !s.IsEndUser() || !s.guard.holders.IsRecord(table, key) {
		return false
	}
	a := s.account()
	return a == nil || !a.User.keys(Write, table).Has(key)
}

// HoldersReady returns an error until the node has read the tables in which an end user can hold records.
func (s Session) HoldersReady() error {
	if a := s.account(); a != nil {
		for _, held := range a.held {
			if err := held.Records.Ready(); err != nil {
				return err
			}
		}
	}
	return nil
}

// OnChangeOfRecords calls changed whenever an end user gains or loses a record, until stop is called.
func (s Session) OnChangeOfRecords(changed func()) (stop func()) {
	if !s.IsEndUser() {
		return func() {}
	}
	return s.guard.holders.Watch(s.name, changed)
}

// HeldPrefixOf returns the held prefix of the user's issuer to whose quota a write counts. There is none if the token
// grants the key by a longer prefix, such as co/acme/drafts/anna/ within co/acme/.
func (s Session) HeldPrefixOf(table, key string) (prefix string, ok bool) {
	a := s.account()
	if a == nil || a.provider == nil {
		return "", false
	}
	for _, t := range a.provider.heldGrants {
		if prefix, ok := t.PrefixOf(key); ok && t.Table() == table {
			isLonger := func(granted string) bool { return len(granted) > len(prefix) && strings.HasPrefix(key, granted) }
			return prefix, !slices.ContainsFunc(a.User.keys(Write, table).Prefixes, isLonger)
		}
	}
	return "", false
}

// heldPrefixes may be called on a nil account.
func (a *account) heldPrefixes(table string) []HeldPrefix {
	switch {
	case a == nil || len(a.held) == 0:
		return nil
	case slices.Contains(a.provider.HeldWith, table):
		return a.held
	}
	return slices.DeleteFunc(slices.Clone(a.held), func(held HeldPrefix) bool { return held.Records.Name() != table })
}

// holdingOf returns the record on whose holders a role on a key depends. It may be called on a nil account.
func (a *account) holdingOf(role Role, table, key string) (Holding, bool) {
	for _, held := range a.heldPrefixes(table) {
		if record, ok := holders.RecordOf(held.Prefix, key); ok {
			return Holding{HeldPrefix: held, Record: record}, !a.User.keys(role, table).Has(key)
		}
	}
	return Holding{}, false
}

// canHold reports whether a right is one that holders can have, in a table where the user has a held prefix.
func (a *account) canHold(r Right) bool {
	return r.isForMembers() && r.admitsEndUsers && len(a.heldPrefixes(r.tables[0])) > 0
}

// dependsOnHolders reports whether one of the keys of a right does. It may be called on a nil account.
func (a *account) dependsOnHolders(r Right) bool {
	return a != nil && a.canHold(r) && slices.ContainsFunc(r.keys, func(key string) bool {
		_, ok := a.holdingOf(r.role, r.tables[0], key)
		return ok
	})
}

// isBesideRecords reports whether a key that is in no record lies under a held prefix, and the token does not grant it.
// The office may have left out a record's last slash, or a holder may have tried to scan the whole company.
func (a *account) isBesideRecords(role Role, table, key string) bool {
	isUnder := func(held HeldPrefix) bool { return strings.HasPrefix(key, held.Prefix) }
	return slices.ContainsFunc(a.heldPrefixes(table), isUnder) && !a.User.keys(role, table).Has(key)
}

// checkHeld checks the keys of a right that depend on the holders of records, and returns the others.
func (a *account) checkHeld(r Right) (others []string, _ error) {
	table := r.tables[0]
	for _, key := range r.keys {
		h, ok := a.holdingOf(r.role, table, key)
		if !ok && a.isBesideRecords(r.role, table, key) {
			return nil, fmt.Errorf("%w: the user %s may use only the records that name her as a holder, and %.128q is not within one: "+
				"a record's key has one segment and a slash after its held prefix, as in %s17/", ErrForbidden, a.Name, key, a.heldPrefixes(table)[0].Prefix)
		}
		if !ok {
			others = append(others, key)
			continue
		}
		switch role := h.Records.RoleOf(a.Name, h.Record); {
		case role == holders.Holder, role == holders.Former && r.admitsFormerHolders:
			// She has the right. While the table is still being read, the others must wait.
		case role == holders.Former:
			return nil, fmt.Errorf("%w: the user %s is a former holder of the record %.128q, and can only deliver a device's edits and new attachments",
				ErrForbidden, a.Name, h.Record)
		default:
			return nil, a.refusalOfStranger(h)
		}
	}
	return others, nil
}

func (a *account) refusalOfStranger(h Holding) error {
	if err := h.Records.Ready(); err != nil {
		return err
	}
	if h.Records.RoleOf(a.Name, h.Record) == holders.Holder { // the table has been read since the first look
		return reword.As("not ready: the record has just changed hands: try again", kv.ErrNotReady)
	}
	advice := fmt.Sprintf(`someone who may write it must set "holders": {%q: true}`, a.Name)
	if h.Records.IsMissing() {
		advice = "there is no eventual table " + h.Records.Name()
	}
	return fmt.Errorf("%w: the user %s does not hold the record %.128q: %s", ErrForbidden, a.Name, h.Record, advice)
}

// heldKeys returns the records in which the user has the role Read or Write. A former holder has only the latter.
func (a *account) heldKeys(role Role, table string) (records []string) {
	for _, held := range a.heldPrefixes(table) {
		current, _ := held.Records.List(a.Name, holders.Holder, held.Prefix)
		records = append(records, current...)
		if role == Write {
			former, _ := held.Records.List(a.Name, holders.Former, held.Prefix)
			records = append(records, former...)
		}
	}
	return records
}

// expandHeld gives an account the held prefixes of its token.
func (p *provider) expandHeld(a *account, t *issuer.Token) {
	for _, template := range p.held {
		grants, isTruncated := template.Expand(t)
		if isTruncated {
			a.truncated = append(a.truncated, template.String())
		}
		for _, grant := range grants {
			table, prefix, _ := strings.Cut(grant, prefixSeparator)
			a.held = append(a.held, HeldPrefix{Records: p.records[table], Prefix: prefix})
		}
	}
}

// configureHolders gives the providers their tables of records.
func (g *Guard) configureHolders(providers []*provider) {
	byTable := map[string][]holders.Template{}
	for _, p := range providers {
		for _, t := range p.held {
			byTable[t.Table()] = append(byTable[t.Table()], t)
		}
	}
	g.holders.Configure(byTable)
	for _, p := range providers {
		p.heldGrants = p.heldTemplates()
		p.records = map[string]*holders.Table{}
		for _, t := range p.held {
			p.records[t.Table()] = g.holders.Table(t.Table())
		}
	}
}

// heldTemplates returns the held prefixes in each table in which they count.
func (i *Issuer) heldTemplates() (all []issuer.Template) {
	for _, t := range templates(i.Held) {
		all = append(all, t)
		for _, table := range i.HeldWith {
			all = append(all, t.In(table))
		}
	}
	return all
}

func (i *Issuer) checkHeld() error {
	if len(i.HeldWith) > 0 && len(i.Held) == 0 {
		return errors.New("held_with needs a held prefix: name the records, as in orders:co/{org}/")
	}
	for _, grant := range i.Held {
		if err := checkHeldTemplate(grant); err != nil {
			return err
		}
	}
	for _, table := range i.HeldWith {
		if err := checkHeldTable(table); err != nil {
			return err
		}
	}
	return nil
}

func checkHeldTemplate(grant string) error {
	table, prefix, _ := strings.Cut(grant, prefixSeparator)
	if err := cmp.Or(checkTemplate(grant), checkHeldTable(table)); err != nil {
		return err
	}
	if !strings.HasSuffix(prefix, "/") {
		return fmt.Errorf("bad held prefix %.80q: give a table and a prefix that ends with '/', as in orders:co/{org}/", grant)
	}
	return nil
}

func checkHeldTable(table string) error {
	if !isTableName(table) {
		return fmt.Errorf("bad table %.64q for held records: give the name of one table, without a pattern", table)
	}
	return nil
}

// checkHeldPrefixes returns an error if a key could belong to two records. The holder of one could then name the
// holders of the other, or read its attachments.
func (f *File) checkHeldPrefixes() error {
	type source struct{ held, counted issuer.Template }
	var all []source
	for _, i := range f.Issuers {
		for _, held := range templates(i.Held) {
			for _, table := range append([]string{held.Table()}, i.HeldWith...) {
				all = append(all, source{held: held, counted: held.In(table)})
			}
		}
	}
	for n, s := range all {
		for _, earlier := range all[:n] {
			if s.held.Example() != earlier.held.Example() && s.counted.Overlaps(earlier.counted) {
				return fmt.Errorf("the held prefixes %s and %s could cover the same keys of the table %s: begin each with its own word",
					earlier.held, s.held, s.counted.Table())
			}
		}
	}
	return nil
}
