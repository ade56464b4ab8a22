package archive

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Contents summarizes an archive.
type Contents struct {
	Made    time.Time        `json:"made"`
	Release kv.Release       `json:"release"`
	Cluster string           `json:"cluster"`
	Node    string           `json:"node"`
	Tables  []TableContents  `json:"tables"`
	Plugins []PluginContents `json:"plugins"`

	keys int
}

// TableContents summarizes one table of an archive.
type TableContents struct {
	Name    string          `json:"name"`
	Options kv.TableOptions `json:"options"`
	// Handler is the table's active plugin, or empty. Disabled reports that it is disabled.
	Handler  string `json:"handler,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`
	Keys     int    `json:"keys"`
	// Siblings counts the keys that have several versions.
	Siblings int `json:"siblings"`
	// Bytes is the size of the keys and values.
	Bytes int64 `json:"bytes"`
	// Indexes counts the table's indexes. HasEachIndex reports that one of them has kv.Index.Each.
	Indexes      int  `json:"indexes,omitempty"`
	HasEachIndex bool `json:"has_each_index,omitempty"`
	// Merge is the merge mode of Handler, if the archive records one.
	Merge kv.MergeMode `json:"merge,omitempty"`
	// HasContentTypes reports that some value of a content table has a media type.
	HasContentTypes bool `json:"has_content_types,omitempty"`
	// HandlerConfig is the configuration of Handler.
	HandlerConfig string `json:"handler_config,omitempty"`
}

// PluginContents describes one module of an archive.
type PluginContents struct {
	Name   string `json:"name"`
	Number int    `json:"number"`
	SHA256 string `json:"sha256"`
	Size   int    `json:"size"`
}

// Check verifies a whole archive and returns its summary.
func Check(from io.Reader) (Contents, error) {
	c := NewContents()
	for r, err := range Read(from) {
		if err != nil {
			return Contents{}, err
		}
		c.Add(r)
	}
	return c, nil
}

// NewContents returns the summary of an empty archive.
func NewContents() Contents {
	return Contents{Tables: []TableContents{}, Plugins: []PluginContents{}}
}

// Keys returns the number of keys in all tables.
func (c *Contents) Keys() int { return c.keys }

// Add adds a record to the summary. Records must be added in the order of the archive.
func (c *Contents) Add(r Record) {
	switch {
	case r.Head != nil:
		c.Made, c.Release, c.Cluster, c.Node = r.Head.Time(), r.Head.Release, r.Head.Cluster, r.Head.Node
	case r.Plugin != nil:
		p := r.Plugin
		c.Plugins = append(c.Plugins, PluginContents{Name: p.Name, Number: p.Number, SHA256: p.SHA256, Size: len(p.Module)})
	case r.Table != nil:
		t := contentsOf(r.Table)
		if h := r.Table.Handler; h != nil {
			t.Handler, t.Disabled, t.Merge, t.HandlerConfig = h.Plugin, h.Disabled, h.Merge, h.Config
		}
		c.Tables = append(c.Tables, t)
	case r.Consistent != nil:
		t := contentsOf(r.Consistent)
		t.Options.Consistency = kv.Strong
		c.Tables = append(c.Tables, t)
	case r.ContentTable != nil:
		c.Tables = append(c.Tables, TableContents{Name: r.ContentTable.Name, Options: r.ContentTable.Options})
	case r.Entry != nil, r.Row != nil, r.ContentEntry != nil:
		c.keys++
		c.Tables[len(c.Tables)-1].add(*cmp.Or(r.Entry, r.Row, r.ContentEntry))
	}
}

func contentsOf(t *Table) TableContents {
	return TableContents{Name: t.Name, Options: t.Options, Indexes: len(t.AllIndexes()), HasEachIndex: slices.ContainsFunc(t.OptionalIndexes, hasEach)}
}

func (t *TableContents) add(e Entry) {
	t.Keys++
	if len(e.Versions) > 1 {
		t.Siblings++
	}
	t.Bytes += int64(len(e.Key))
	for _, v := range e.Versions {
		t.HasContentTypes = t.HasContentTypes || v.ContentType != ""
		if t.Bytes += int64(len(v.Value)); v.Chunked != nil {
			t.Bytes += v.Chunked.Size
		}
	}
}
