package rest

import (
	"context"
	"net/http"
	"net/url"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.OverlapReporter = (*Client)(nil)

// OverlapReports implements [kv.OverlapReporter].
func (c *Client) OverlapReports(ctx context.Context, of kv.Person) ([]kv.OverlapReport, error) {
	var body httpwire.ReportsJSON
	if _, err := c.call(ctx, request{method: http.MethodGet, path: httpwire.ReportsPath, query: personQuery(of)}, &body); err != nil {
		return nil, err
	}
	return body.Reports()
}

// DismissOverlapReports implements [kv.OverlapReporter].
func (c *Client) DismissOverlapReports(ctx context.Context, of kv.Person, reports ...kv.OverlapReport) error {
	body := httpwire.DismissalsJSON{Overlaps: make([]httpwire.DismissalJSON, len(reports))}
	for i := range reports {
		body.Overlaps[i] = httpwire.DismissalJSON{ID: reports[i].ID, Order: reports[i].Order}
	}
	r, err := request{method: http.MethodPost, path: httpwire.ReportsPath + "/dismiss", query: personQuery(of)}.withJSON(body)
	if err != nil {
		return err
	}
	_, err = c.call(ctx, r, nil)
	return err
}

func personQuery(p kv.Person) url.Values {
	query := url.Values{}
	if p.User != "" {
		query.Set("user", p.User)
	}
	if p.Device != "" {
		query.Set("device", p.Device)
	}
	return query
}
