package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// target has what a table of the cluster may refuse old values by.
type target struct {
	// skipsCheck says that the table's plugin has a check. That is about clients' edits, such as "a task must begin open".
	skipsCheck bool
	// schema is nil if the table has none.
	schema        *schema.Schema
	schemaOptions schema.Options
}

// targetOf fails if the table has a check that the user may not skip, so that a restore does not stop halfway.
func (e *tableEditor) targetOf(ctx context.Context, table string) (t target, _ error) {
	info, err := e.to.Table(ctx, table)
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return t, nil // that matters only if the state has keys for it
	case err != nil:
		return t, err
	}
	t.schema = schema.New(info.Options.Schema)
	if info.Active == nil {
		return t, nil
	}
	t.schemaOptions.MergeRules = info.Active.Config
	if info.Active.ChecksWrites {
		t.skipsCheck, err = e.confirmSkipping(ctx, table)
	}
	return t, err
}

// confirmSkipping asks the node with a delete whose condition is false.
func (e *tableEditor) confirmSkipping(ctx context.Context, table string) (isPossible bool, _ error) {
	_, err := e.to.Delete(caller.SkippingCheck(ctx), table, []string{"kvnode-restore-" + rand.Text()}, rest.IfPresent())
	switch {
	case err == nil, errors.Is(err, kv.ErrConflict):
		return true, nil
	case errors.Is(err, rest.ErrBadRequest):
		e.note("kvnode: warning: the check of table %s may refuse old values, which --dry-run cannot tell: upgrade the node, so that a restore skips it", table)
		return false, nil
	case errors.Is(err, access.ErrForbidden):
		return false, fmt.Errorf("its check may refuse old values: restore as an administrator, or name the other tables: %w", err)
	}
	return false, err
}

// contextOfWrites returns the context in which to write the table.
func (t target) contextOfWrites(ctx context.Context) context.Context {
	if t.skipsCheck {
		return caller.SkippingCheck(ctx)
	}
	return ctx
}

// checkSchema checks the saved values of a key against the schema, as the node would.
func (t target) checkSchema(saved *archive.Entry, now kv.Entry) error {
	shown := func() ([]byte, bool) { return now.Value, now.Exists() }
	for _, v := range saved.Versions {
		if t.schema == nil || v.Deleted || v.Chunked != nil {
			continue
		}
		if err := t.schema.CheckWith(string(saved.Key), v.Value, shown, t.schemaOptions); err != nil {
			return err
		}
	}
	return nil
}
