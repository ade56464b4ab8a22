package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// WithSites adds the notes about the sites, which it gets from the node that has reported first. Unless
// without is empty, it also adds a row for the loss of that site, which is healthy if the site may be lost.
func (c Cluster) WithSites(ctx context.Context, first Report, node kv.SiteLister, without string) (Cluster, error) {
	isReplica := first.Status.ReadReplica != nil
	switch {
	case without == "" && (isReplica || len(sitesOf(first.Status.Members)) < 2):
		return c, nil
	case isReplica:
		return nil, fmt.Errorf("%w: a read replica does not check the members: ask a node of the cluster", kv.ErrUnsupported)
	}
	sites, err := node.Sites(ctx)
	if err != nil && without != "" { // notes alone are not worth a failure
		return nil, fmt.Errorf("list sites: %w", err)
	}
	var names []string
	for _, s := range sites {
		names = append(names, s.Name)
		c.addSiteNotes(s)
	}
	if without == "" {
		return c, nil
	}
	i := slices.Index(names, without)
	if i < 0 {
		return nil, reword.As(fmt.Sprintf("no member is in the site %.130q: choose one of %s", without, strings.Join(names, ", ")), kv.ErrBadOption)
	}
	loss := assessLoss(sites[i])
	c.addUnsentWrites(loss, sites[i])
	return append(c, loss), nil
}

func (c Cluster) addSiteNotes(s kv.SiteStatus) {
	for _, h := range c {
		for _, note := range s.Notes {
			if slices.Contains(s.Members, h.Name) {
				h.Notes = append(h.Notes, DescribeRisk(note))
			}
		}
	}
}

// maxSiteLag is how old the writes may be that only the assessed site has. A busy site always has some.
const maxSiteLag = 5 * time.Second

// addUnsentWrites adds a problem to the loss of a site if older writes would be lost with it. Only its own members
// know that.
func (c Cluster) addUnsentWrites(loss *Member, s kv.SiteStatus) {
	for _, h := range c {
		if status := h.Status(); status != nil && status.SiteLag > maxSiteLag && slices.Contains(s.Members, h.Name) {
			loss.addProblem(Unavailable, fmt.Sprintf("%s has writes of the last %s that no other site has: wait until they have crossed the link",
				h.Name, status.SiteLag.Round(time.Second)))
			return
		}
	}
}

func assessLoss(s kv.SiteStatus) *Member {
	h := &Member{Name: "without " + s.Name, Without: s.Name, Health: Healthy, Risks: s.Risks}
	for _, r := range s.Risks {
		if r.Expected {
			h.Notes = append(h.Notes, DescribeRisk(r))
		} else {
			h.addProblem(Unavailable, DescribeRisk(r))
		}
	}
	return h
}
