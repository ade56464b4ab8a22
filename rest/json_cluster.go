package rest

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/health"
	"github.com/kvnode/kvnode/kv"
)

// TableJSON is a kv.TableInfo in JSON.
type TableJSON struct {
	kv.TableInfo

	// Warning says what is amiss with the table: that the handler which it names is not installed.
	Warning string `json:"warning,omitempty"`
}

// TablesJSON is the list of tables.
type TablesJSON struct {
	Tables []TableJSON `json:"tables"`
}

// NewTableJSON encodes a table.
func NewTableJSON(t kv.TableInfo) TableJSON {
	j := TableJSON{TableInfo: t}
	if LacksHandler(t) {
		j.Warning = fmt.Sprintf("the handler %q is not installed: install it with 'kvnode plugin install %s FILE'; until then the policy %q decides",
			t.Options.Handler, t.Options.Handler, t.Options.Unresolved)
	}
	return j
}

// LacksHandler says whether a table names a handler, other than its namesake, that is not installed.
func LacksHandler(t kv.TableInfo) bool {
	return t.Active == nil && t.Options.Handler != t.Name && t.Options.Consistency != kv.Strong
}

// MembersJSON is the list of known nodes.
type MembersJSON struct {
	Members []kv.Member `json:"members"`
}

// HealthJSON is the answer of the health checks.
type HealthJSON struct {
	Status string `json:"status"`
}

// clusterHealthJSON is the answer of the health check of the whole cluster. With status 503 it is also an ErrorJSON.
type clusterHealthJSON struct {
	*ErrorJSON
	Healthy bool           `json:"healthy"`
	Members health.Cluster `json:"members"`
}

// setVotersJSON is a choice of voters.
type setVotersJSON struct {
	Nodes []string `json:"nodes"`
}

// recoverJSON names the voters that are gone for good.
type recoverJSON struct {
	Lost []string `json:"lost"`
}

// adoptionJSON lists the tables that were adopted, by their new names.
type adoptionJSON struct {
	Tables []kv.RestoredTable `json:"tables"`
}
