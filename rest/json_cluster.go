package rest

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/server/health"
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
	if LacksHandler(t) {
		j.Warning = fmt.Sprintf("the handler %q is not installed: install it with 'kvnode plugin install %s FILE'; until then a new table takes no writes",
			t.Options.Handler, t.Options.Handler)
	}
	return j
}

// LacksHandler reports whether a table explicitly names a handler that is not installed. The
// default handler, which has the table's name, does not count.
func LacksHandler(t kv.TableInfo) bool {
	return t.Active == nil && t.Options.Handler != t.Name && !kinds.Has(t.Options, kinds.Linearizable)
}

// MembersJSON is the list of known nodes.
type MembersJSON struct {
	Members []kv.Member `json:"members"`
}

// sitesJSON is the list of sites.
type sitesJSON struct {
	Sites []kv.SiteStatus `json:"sites"`
}

// HealthJSON is the response of /healthz and /readyz.
type HealthJSON struct {
	Status string `json:"status"`
}

// clusterHealthJSON is the response of the cluster health check. With status 503 it is also an
// ErrorJSON.
type clusterHealthJSON struct {
	*ErrorJSON
	Healthy bool               `json:"healthy"`
	Members []memberHealthJSON `json:"members"`
}

// memberHealthJSON is the assessment of one member, with its own status if that was requested.
type memberHealthJSON struct {
	*health.Member
	Status *kv.Status `json:"status,omitempty"`
}

func newClusterHealthJSON(members health.Cluster, withStatus bool) clusterHealthJSON {
	j := clusterHealthJSON{Healthy: true, Members: make([]memberHealthJSON, len(members))}
	for i, m := range members {
		j.Members[i].Member = m
		if status := m.Status(); withStatus && status != nil {
			status.Members = orEmpty(status.Members)
			j.Members[i].Status = status
		}
	}
	return j
}

// setVotersJSON names the nodes that are to vote.
type setVotersJSON struct {
	Nodes []string `json:"nodes"`
}

// recoverJSON names the voters that are permanently lost.
type recoverJSON struct {
	Lost []string `json:"lost"`
}

// adoptionJSON lists the adopted tables under their new names.
type adoptionJSON struct {
	Tables []kv.RestoredTable `json:"tables"`
}
