package device

import (
	"maps"

	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// schemas has the compiled schemas of the tables that the device has written, by table. Only steps use it.
type schemas map[string]*schema.Schema

// checkValue refuses a value, or its base, that a core would refuse as far as the device knows. Violations are
// compared with what the device shows, and with the base.
func (s *step) checkValue(t feed.Table, b batch, item kv.KV, shown kv.Entry) error {
	if t.Options.Schema == "" || b.isDelete {
		return nil
	}
	if s.schemas[t.Name].Text() != t.Options.Schema {
		maps.DeleteFunc(s.schemas, func(name string, compiled *schema.Schema) bool {
			current, _ := s.snapshot.Table(name)
			return current.Options.Schema != compiled.Text()
		})
		s.schemas[t.Name] = schema.New(t.Options.Schema)
	}
	rules, base := s.schemas[t.Name], b.options.Base
	hasBase := base != nil && len(*base) > 0 // an empty one is that of a key that was absent
	read := func() ([]byte, bool) { return shown.Value, shown.Exists() }
	options := schema.Options{MergeRules: feed.FullAccessOf(t.Access).RunRules}
	err := rules.CheckWith(item.Key, item.Value, read, options)
	if hasBase && schema.IsViolation(err) {
		// A form was opened before a member became required. The core checks the merged result of such an edit.
		err = rules.CheckWith(item.Key, item.Value, func() ([]byte, bool) { return *base, true }, options)
	}
	if err != nil || !hasBase {
		return err
	}
	return schema.CheckBase(item.Key, *base, read)
}
