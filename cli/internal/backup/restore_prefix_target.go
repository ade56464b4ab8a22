package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// target describes the cluster's table into which old values are written.
type target struct {
	// skipsCheck says that the table's plugin has a check. That is about clients' edits, such as "a task must begin open".
	skipsCheck bool
	// schema is nil if the table has none.
	schema        *schema.Schema
	schemaOptions schema.Options
	// maxValueBytes is that of the table's handler, or 0. Only a dry run knows it.
	maxValueBytes int
}

// targetOf fails if the user may not write the table or skip its check, so that a restore does not stop halfway.
func (e *tableEditor) targetOf(ctx context.Context, table string) (t target, _ error) {
	if !e.state.HasEntries(table) && e.mode != kv.RestoreReplace {
		return t, nil // nothing will be written to it
	}
	info, err := e.to.Table(ctx, table)
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return t, nil // that matters only if the state has values for it
	case err != nil:
		return t, err
	}
	t.schema = schema.New(info.Options.Schema)
	if info.Active != nil {
		t.schemaOptions.MergeRules = info.Active.Config
	}
	if e.isDryRun && e.state.HasEntries(table) {
		t.maxValueBytes = e.foreseeLimits(ctx, &info)
	}
	if info.Active != nil && info.Active.ChecksWrites {
		t.skipsCheck, err = e.confirmSkipping(ctx, table)
		return t, err
	}
	if !e.state.HasEntries(table) {
		return t, nil
	}
	// Some tables refuse the attempt for other reasons, such as its condition, and still take the restore's writes.
	err = e.attemptWrite(ctx, table)
	if errors.Is(err, access.ErrForbidden) {
		return t, err
	}
	return t, nil
}

// foreseeLimits returns the largest value of a table's handler, or 0. It warns of the refusals that a dry run cannot count.
func (e *tableEditor) foreseeLimits(ctx context.Context, info *kv.TableInfo) (maxValueBytes int) {
	if slices.ContainsFunc(info.Indexes, func(x kv.IndexInfo) bool { return x.Unique }) {
		e.note("kvnode: warning: a unique index of table %s may refuse old values, which --dry-run cannot tell", info.Name)
	}
	if info.Active == nil || info.Active.Disabled {
		return 0
	}
	module, err := e.to.ExportPlugin(ctx, info.Active.SHA256)
	if err != nil {
		e.note("kvnode: warning: the handler of table %s may refuse large values, which --dry-run cannot tell: %v", info.Name, err)
		return 0
	}
	return pluginlimits.Of(module).MaxValueBytes
}

// attemptWrite makes the node check the user's rights, with a delete whose condition is false.
func (e *tableEditor) attemptWrite(ctx context.Context, table string) error {
	const suffixBytes = 16
	key := e.prefix[:min(len(e.prefix), kv.MaxKeyBytes-suffixBytes)] + rand.Text()[:suffixBytes]
	_, err := e.to.Delete(ctx, table, []string{key}, rest.IfPresent())
	return err
}

func (e *tableEditor) confirmSkipping(ctx context.Context, table string) (isPossible bool, _ error) {
	err := e.attemptWrite(caller.SkippingCheck(ctx), table)
	switch {
	case err == nil, errors.Is(err, kv.ErrConflict):
		return true, nil
	case errors.Is(err, rest.ErrBadRequest): // a node of 0.4.0 does not know the header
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

// checkValues applies the handler's limit and the schema to the saved values of a key, as the node would.
func (t target) checkValues(saved *archive.Entry, now kv.Entry) error {
	shown := func() ([]byte, bool) { return now.Value, now.Exists() }
	for _, v := range saved.Versions {
		if v.Deleted || v.Chunked != nil {
			continue
		}
		if err := pluginlimits.CheckWrite(string(saved.Key), len(v.Value), 0, t.maxValueBytes, func() int { return len(now.Value) }); err != nil {
			return err
		}
		if t.schema == nil {
			continue
		}
		if err := t.schema.CheckWith(string(saved.Key), v.Value, shown, t.schemaOptions); err != nil {
			return err
		}
	}
	return nil
}
