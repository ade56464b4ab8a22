package resttest

import (
	"context"
	"io"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// Stub is the base of a fake store that has only the verbs that its test calls. The others panic.
type Stub struct{ gateway.Store }

// HasConsistentTables implements gateway.Store.
func (Stub) HasConsistentTables() bool { return false }

// beyondEngine has the parts of a node that an engine lacks. A verb that is missing here panics, so a test that needs one
// wraps the Store.
type beyondEngine struct{ gateway.Node }

func (beyondEngine) HasConsistentTables() bool                        { return false }
func (beyondEngine) IsContentTable(string) bool                       { return false }
func (beyondEngine) IsLocalTable(string) bool                         { return false }
func (beyondEngine) SeemsToLack(string) bool                          { return true } // the server then looks it up
func (beyondEngine) ServesWhileNotReady(context.Context, string) bool { return false }
func (beyondEngine) Quota() quota.Node                                { return nil }
func (beyondEngine) Voters(context.Context) (kv.Voters, error)        { return kv.Voters{}, nil }

// Converse must not panic, because a session calls it in a goroutine of its own.
func (beyondEngine) Converse(context.Context, func(kv.TxnPart) error) (uint64, error) {
	return 0, gateway.ErrNotImplemented
}

// BackupIncrement succeeds with an empty answer, which is enough for tests of rights.
func (beyondEngine) BackupIncrement(context.Context, io.Writer, increment.Request) error { return nil }

func (beyondEngine) OverlapReports(context.Context, kv.Person) ([]kv.OverlapReport, error) {
	return nil, nil
}

func (beyondEngine) DismissOverlapReports(context.Context, kv.Person, ...kv.OverlapReport) error {
	return nil
}
