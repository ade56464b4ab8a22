package device

// A device describes its tables from the copy, because clients ask for that before they read or write.

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// DescribeTimeout is how long to wait for a core's description of a table before using the device's own.
const DescribeTimeout = 3 * time.Second

// Tables lists the tables that the device's feed has announced, by name. It waits for the first copies.
func (d *Device) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	s, err := d.follower.AwaitView(ctx, 0)
	if err != nil {
		return nil, err
	}
	var all []kv.TableInfo
	copies := s.Copies()
	for _, t := range s.Tables() {
		all = append(all, describe(t, copies))
	}
	return all, nil
}

// Table describes one of them. Of its handler, it has only the configured name and the merge mode, and
// only if the table can be written offline.
func (d *Device) Table(name string) (_ kv.TableInfo, isKnown bool) {
	s := d.follower.Snapshot()
	t, isKnown := s.Table(name)
	return describe(t, s.Copies()), isKnown
}

// MayAskCore reports whether a core can give a fuller description of a table now. It refuses a user who
// has only prefixes.
func (d *Device) MayAskCore(name string) bool {
	s := d.follower.Snapshot()
	return s.Core != (follower.Core{}) && len(s.Access(name).Read.Prefixes) == 0
}

func describe(t feed.Table, copies []kv.TableInfo) kv.TableInfo {
	info := kv.TableInfo{Name: t.Name}
	if i := slices.IndexFunc(copies, func(c kv.TableInfo) bool { return c.Name == t.Name }); i >= 0 {
		info = copies[i]
	}
	info.Options = t.Options
	for _, x := range t.Indexes {
		info.Indexes = append(info.Indexes, kv.IndexInfo{Index: x, Ready: true})
	}
	if t.Access.AllowsOfflineWrites {
		info.Active = &kv.Handler{Plugin: t.Options.Handler, Merge: kv.MergeThreeWay}
	}
	return info
}
