package conflict

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/content/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/fixture"
)

func (sh *commands) conflictExport(c *cli.Context) error {
	return sh.fetchConflicts(c, func(conflicts []kv.Conflict) error {
		e := fixtureExport{cases: []fixture.Case{}, without: map[string]int{}}
		for _, f := range conflicts {
			e.add(f, c.Bool("want"))
		}
		if err := sh.writeCases(c.String("o"), e.cases); err != nil {
			return err
		}
		sh.Notef("%s", e.summary(c.String("o")))
		return nil
	})
}

// fixtureExport collects conflicts as fixtures.
type fixtureExport struct {
	cases []fixture.Case
	// unknown counts the conflicts that were skipped because the node lacks their versions. The map
	// named without counts those that were exported with no expected verdict, by reason.
	unknown int
	without map[string]int
	// merged counts the conflicts of Redis tables that a handler does not get as a whole.
	merged int
}

func (e *fixtureExport) add(f kv.Conflict, want bool) {
	in := inputOf(f)
	if !shell.AreStrings(f.Versions) || len(in.Versions) < min(len(f.Inputs()), 2) {
		e.merged++
		return
	}
	isOmitted := func(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) }
	if len(in.Versions) < 2 || slices.ContainsFunc(f.Versions, isOmitted) { // the node knows of the conflict, but not its versions
		e.unknown++
		return
	}
	out := fixture.New(fmt.Sprintf("%s/%s %s", f.Table, shell.Cell(f.Key), shell.ShortHash(f.ID)), in)
	if want {
		var why string
		if out.Want, why = wantOf(f); out.Want == nil {
			e.without[why]++
		}
	}
	e.cases = append(e.cases, out)
}

// summary describes what was exported and what was skipped.
func (e *fixtureExport) summary(file string) string {
	parts := []string{shell.Plural(len(e.cases), "conflict") + " written"}
	if file != "" {
		parts[0] += " to " + shell.Printable(file)
	}
	if e.unknown > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped, because this node does not have their versions", e.unknown))
	}
	if e.merged > 0 {
		parts = append(parts, fmt.Sprintf("%d of Redis tables skipped, because they are not between strings that both sides set", e.merged))
	}
	for _, why := range slices.Sorted(maps.Keys(e.without)) {
		parts = append(parts, fmt.Sprintf("%d without an expected verdict, because %s", e.without[why], why))
	}
	return strings.Join(parts, "; ")
}

// writeCases writes fixtures to a file, or to stdout.
func (sh *commands) writeCases(file string, cases []fixture.Case) error {
	var out bytes.Buffer
	if err := fixture.Write(shell.EscapingWriter{W: &out}, cases); err != nil {
		return fmt.Errorf("encode the conflicts: %w", err)
	}
	if file != "" {
		return shell.WrapOutputError(os.WriteFile(file, out.Bytes(), 0o644))
	}
	_, err := out.WriteTo(sh.Stdout)
	return shell.WrapOutputError(err)
}

// inputOf converts a recorded conflict to the input of a handler.
func inputOf(f kv.Conflict) plugins.Input {
	in := plugins.Input{Key: []byte(f.Key), New: f.New}
	for _, v := range f.Inputs() {
		if hasOnlyNewExpiry := v.Type == kv.StringValue && f.Base != nil && v.Stamp <= f.Base.Stamp; !hasOnlyNewExpiry {
			in.Versions = append(in.Versions, inputVersion(v))
		}
	}
	if f.Base != nil && !f.Base.Type.IsCollection() {
		base := inputVersion(*f.Base)
		in.Base = &base
	}
	return in
}

func inputVersion(v kv.Version) plugins.Version {
	out := plugins.Version{Value: v.Value, Time: uint64(v.Stamp), Origin: v.Actor.Origin(), Deleted: v.Deleted}
	if !v.Expires.IsZero() {
		out.Expires = uint64(v.Expires.UnixMilli())
	}
	return out
}

// wantOf converts the recorded verdict to an expectation. If there is none that a handler can be
// tested against, it returns nil and the reason.
func wantOf(f kv.Conflict) (want *fixture.Want, why string) {
	o := f.Outcome()
	switch o.Verdict {
	case "value":
		if o.Value == nil {
			return nil, "the value was too long to be sent to this node"
		}
		return fixture.Expect(plugins.Verdict{Kind: plugins.Set, Value: o.Value}), ""
	case "delete":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Delete}), ""
	case "keep":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Keep}), ""
	case "error":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Failed, Message: o.Reason}), ""
	case "trap":
		return nil, "the handler trapped"
	case "policy":
		return nil, "the table's policy resolved it"
	default:
		return nil, "no handler has run on it"
	}
}
