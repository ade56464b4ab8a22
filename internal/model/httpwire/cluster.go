package httpwire

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// TableJSON is a kv.TableInfo in JSON.
type TableJSON struct {
	kv.TableInfo

	// Kind names the kind of the table, which follows from its options: eventual, local, owned, content,
	// redis, strong, strong-redis, bag or sharded.
	Kind string `json:"kind"`
	// Warning is set if the handler that the table names is not installed.
	Warning string `json:"warning,omitempty"`
	// SchemaWarning is set in the answer to a request whose schema has keywords that check nothing.
	SchemaWarning string `json:"schema_warning,omitempty"`
}

// TablesJSON is the list of tables.
type TablesJSON struct {
	Tables []TableJSON `json:"tables"`
}

// NewTableJSON encodes a table.
func NewTableJSON(t kv.TableInfo) TableJSON {
	j := TableJSON{TableInfo: t, Kind: kinds.Of(t.Options).String()}
	namesOwnHandler := t.Options.Handler != t.Name && !kinds.Has(t.Options, kinds.Linearizable)
	if t.Active == nil && namesOwnHandler {
		j.Warning = fmt.Sprintf("the handler %q is not installed: install it with 'kvnode plugin install %s FILE'; until then a new table takes no writes",
			t.Options.Handler, t.Options.Handler)
	}
	return j
}

// MembersJSON is the list of known nodes.
type MembersJSON struct {
	Members []kv.Member `json:"members"`
}

// SitesJSON is the list of sites.
type SitesJSON struct {
	Sites []kv.SiteStatus `json:"sites"`
}

// HealthJSON is the response of /healthz and /readyz.
type HealthJSON struct {
	Status string `json:"status"`
}

// SetVotersJSON names the nodes that are to vote.
type SetVotersJSON struct {
	Nodes []string `json:"nodes"`
}

// RecoverJSON names the voters that are permanently lost.
type RecoverJSON struct {
	Lost []string `json:"lost"`
}

// AdoptionJSON lists the adopted tables under their new names.
type AdoptionJSON struct {
	Tables []kv.RestoredTable `json:"tables"`
}
