package catalogue

import "github.com/kvnode/kvnode/kv"

// withRedis makes a table a Redis table if any of its concurrent creations was one, since every plain
// value is a valid string. It also undoes alterations of the options that such a table cannot have.
func (f TableFact) withRedis() TableFact {
	isRedis := f.Options.Type == kv.Redis
	for _, o := range f.Rejected {
		isRedis = isRedis || o.Type == kv.Redis
	}
	if o := &f.Options; isRedis {
		if o.Type != kv.Redis {
			o.TTL = "" // Redis clients have not asked for it
		}
		o.Type, o.Deletes, o.Unresolved, o.Order, o.Local = kv.Redis, kv.VisibleDeletes, kv.LWW, "", false
	}
	return f
}

// ttlOption is the option TTL of either Redis tables or all others. They have separate records, so that a
// time to live does not pass from an ordinary table to a Redis table with which it merges.
func ttlOption(name string, isRedis bool) option {
	applies := func(o kv.TableOptions) bool { return (o.Type == kv.Redis) == isRedis }
	get := func(o kv.TableOptions) string {
		if !applies(o) {
			return ""
		}
		return string(o.TTL)
	}
	return option{name, get, func(o *kv.TableOptions, v string) {
		if applies(*o) {
			o.TTL = kv.TTL(v)
		}
	}}
}
