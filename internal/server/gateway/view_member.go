package gateway

import (
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/users/holders"
)

var _ caller.Member = (*writePlan)(nil)

// RoleIn implements caller.Member.
func (p *writePlan) RoleIn(table, key string) string {
	if role := p.view.roleInRecord(table, key); role != holders.None {
		return string(role)
	}
	if s := p.view.ownSpaces(); s.Covers(table) {
		return string(s.RoleOf(p.user.Name, key))
	}
	return ""
}

// Claims implements caller.Member.
func (p *writePlan) Claims() []byte { return p.view.user.Claims() }
