package health

import (
	"context"
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

// firstSampleKeys is enough for most tables to show that their rules match.
const firstSampleKeys = 16

// DocumentSource is a node, or a client of one.
type DocumentSource interface {
	Tables(ctx context.Context) ([]kv.TableInfo, error)
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
}

// NoteRules warns of rules whose paths the stored documents show to be misspelled. A new table has no documents, so such a
// rule cannot be refused, and a write cannot be blamed for it. Tables that the user may not read are skipped.
func (c Cluster) NoteRules(ctx context.Context, first Report, node DocumentSource) {
	h := c.named(first.Status.Name)
	if h == nil || first.Status.ReadReplica != nil || !first.Status.Ready {
		return
	}
	tables, _ := node.Tables(ctx) // the report has said what is wrong with the node
	for _, t := range tables {
		if t.Active == nil || t.Active.Plugin != mergerules.Handler || t.Active.Config == "" {
			continue
		}
		if findMistake(ctx, node, t, kv.Query{AnyOrder: true, Limit: firstSampleKeys}) == "" {
			continue
		}
		if mistake := findMistake(ctx, node, t, mergerules.SampleQuery()); mistake != "" {
			h.warn(fmt.Sprintf("a rule of table %s has no effect, so correct it with 'kvnode table alter %[1]s --handler-config': %s", t.Name, mistake))
		}
	}
}

func findMistake(ctx context.Context, node DocumentSource, t kv.TableInfo, q kv.Query) string {
	sample, _ := mergerules.ReadSample(node.Scan(ctx, t.Name, q)) // an empty one contradicts nothing
	sample.AddSchema(t.Options.Schema)
	return mergerules.Parse(t.Active.Config).Mistake(sample)
}
