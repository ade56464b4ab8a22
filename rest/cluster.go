package rest

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/kv"
)

// Status describes the node.
func (c *Client) Status(ctx context.Context) (kv.Status, error) {
	var status kv.Status
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/cluster/status"}, &status)
	return status, err
}

// Members lists the members that the node knows.
func (c *Client) Members(ctx context.Context) ([]kv.Member, error) {
	var body httpwire.MembersJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1/cluster/members"}, &body)
	return body.Members, err
}

// ReadReplicas lists the cluster's read replicas; see [kv.ReadReplicaLister].
func (c *Client) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	var body kv.ReadReplicaPage
	_, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.ReplicasPath}, &body)
	return body.Replicas, err
}

// ReadReplicaPage returns a part of that list; see [kv.ReadReplicaPager].
func (c *Client) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (page kv.ReadReplicaPage, err error) {
	if _, _, err := replicapage.Parse(q); err != nil {
		return page, err
	}
	query := url.Values{"after": {q.After}, "limit": {strconv.Itoa(q.Limit)}}
	_, err = c.call(ctx, request{method: http.MethodGet, path: httpwire.ReplicasPath, query: query}, &page)
	return page, err
}

// Sites describes the sites of the cluster, and whether each is safe to lose; see [kv.SiteLister].
func (c *Client) Sites(ctx context.Context) ([]kv.SiteStatus, error) {
	var body httpwire.SitesJSON
	_, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.SitesPath}, &body)
	return body.Sites, err
}

// Forget removes a member that is permanently gone. Errors: kv.ErrNoMember, kv.ErrMemberConnected,
// and kv.ErrContentUnavailable while it may have the last copy of a value of a content table.
func (c *Client) Forget(ctx context.Context, member string) error {
	return c.forget(ctx, member, false)
}

// ForceForget is Forget, but accepts that values of content tables are lost with the member.
func (c *Client) ForceForget(ctx context.Context, member string) error {
	return c.forget(ctx, member, true)
}

// forget always sends the parameter force. Without it, a node of version 0.4.0 forces the request of a Go client.
func (c *Client) forget(ctx context.Context, member string, isForced bool) error {
	path := withParam("/v1/cluster/members/"+pathSegment(member), "force", strconv.FormatBool(isForced))
	_, err := c.call(ctx, request{method: http.MethodDelete, path: path}, nil)
	return err
}

// Voters lists the voters and learners of the strong tables; see [kv.VoterManager].
func (c *Client) Voters(ctx context.Context) (voters kv.Voters, err error) {
	_, err = c.call(ctx, request{method: http.MethodGet, path: httpwire.VotersPath}, &voters)
	return voters, err
}

// SetVoters chooses the voters of the strong tables; see [kv.VoterManager].
func (c *Client) SetVoters(ctx context.Context, names []string) error {
	r, err := request{method: http.MethodPut, path: httpwire.VotersPath}.withJSON(httpwire.SetVotersJSON{Nodes: httpwire.OrEmpty(names)})
	if err == nil {
		_, err = c.call(ctx, r, nil)
	}
	return err
}

// Recover restores the strong tables to service after a majority of the voters is permanently lost;
// see [kv.Recoverer].
func (c *Client) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	var body httpwire.RecoveryJSON
	r, err := request{method: http.MethodPost, path: httpwire.RecoverPath, isRead: len(lost) == 0}.withJSON(httpwire.RecoverJSON{Lost: httpwire.OrEmpty(lost)})
	if err == nil {
		_, err = c.call(ctx, r, &body)
	}
	if err != nil {
		return kv.Recovery{}, err
	}
	return body.Decode()
}

// Adopt moves the node's strong tables into another group of voters; see [kv.Recoverer].
func (c *Client) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	var adoption httpwire.AdoptionJSON
	_, err := c.call(ctx, request{method: http.MethodPost, path: httpwire.AdoptPath}, &adoption)
	return adoption.Tables, err
}

// AcceptCluster lets the devices of an earlier cluster follow this one; see [kv.ClusterAccepter].
func (c *Client) AcceptCluster(ctx context.Context) error {
	_, err := c.call(ctx, request{method: http.MethodPost, path: httpwire.AcceptPath}, nil)
	return err
}

// ReportBackup tells the cluster how far a continuous backup is behind. Call it about every ten seconds. From the first
// report until ForgetBackup, GET /statusz fails whenever the backup is silent or behind for two minutes. A cluster
// expects at most 16 destinations. Both calls need the right to read all tables.
func (c *Client) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	report.Problem = report.Problem[:min(len(report.Problem), httpwire.MaxBackupReportBytes/8)] // even with escapes, it then fits
	r, err := request{method: http.MethodPut, path: httpwire.BackupReportsPath}.withJSON(report)
	if err == nil {
		_, err = c.call(ctx, r, nil)
	}
	return err
}

// ForgetBackup makes the cluster stop expecting reports about a destination. It returns kv.ErrNotFound if it expects none.
func (c *Client) ForgetBackup(ctx context.Context, destination string) error {
	_, err := c.call(ctx, request{method: http.MethodDelete, path: httpwire.BackupReportsPath, query: url.Values{"destination": {destination}}}, nil)
	return err
}
