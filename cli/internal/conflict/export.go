package conflict

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictExport(c *cli.Context) error {
	return sh.fetchConflicts(c, false, func(ctx context.Context, client *rest.Client, conflicts []kv.Conflict) error {
		e := fixtureExport{cases: []fixture.Case{}, without: map[string]int{}}
		for _, f := range withCalls(ctx, client, conflicts) {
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
	// unasked counts the conflicts between strings of Redis tables about which no handler is asked.
	unasked int
	// written counts the exported conflicts, of which those of three-way tables have a case for each
	// call. incomplete counts those whose first calls the node no longer has, and
	// withoutCalls those that were skipped because it has none.
	written, incomplete, withoutCalls int
	// trapped counts those without calls whose handler has trapped. A read does not run that again.
	trapped int
}

func (e *fixtureExport) add(f kv.Conflict, want bool) {
	// A conflict with a common ancestor is from before its table became three-way, and took one call.
	if f.NumCalls > 0 || f.ThreeWay && f.Base == nil && !f.New {
		e.addCalls(f, want)
		return
	}
	if !shell.AreStrings(f.Versions) || f.ThreeWay && f.Type != "" && len(f.Versions) > 1 {
		e.addWhole(f, want)
		return
	}
	in := inputOf(f)
	if len(in.Versions) < min(len(f.Inputs()), 2) {
		e.unasked++
		return
	}
	isOmitted := func(v kv.Version) bool { return valueio.IsOmitted(v.Value, v.Content) }
	if len(in.Versions) < 2 || slices.ContainsFunc(f.Versions, isOmitted) { // the node knows of the conflict, but not its versions
		e.unknown++
		return
	}
	e.written++
	found := plugins.Verdict{Overlaps: f.Overlaps, NumOverlaps: f.NumOverlaps}
	if f.EarlierOverlaps || f.Discarded {
		found = plugins.Verdict{}
	}
	e.addCase(nameOf(f), in, f.Outcome(), found, want)
}

// addCalls adds a case for each call of a three-way merge. Its handler never gets all siblings at once.
func (e *fixtureExport) addCalls(f kv.Conflict, want bool) {
	if len(f.Calls) == 0 {
		if f.Verdict == kv.VerdictTrap {
			e.trapped++
		} else {
			e.withoutCalls++
		}
		return
	}
	if e.written++; f.NumCalls > len(f.Calls) {
		e.incomplete++
	}
	for i, call := range f.Calls {
		in := callInput(f, call)
		outcome := kv.Outcome{Verdict: call.Verdict, Value: call.Value, Reason: f.Outcome().Reason} // an error ends the merge
		e.addCase(fmt.Sprintf("%s call %d", nameOf(f), callNumber(f, i)), in, outcome, plugins.Verdict{Overlaps: call.Overlaps, NumOverlaps: call.NumOverlaps}, want)
	}
}

// addWhole adds a conflict of a Redis table as a handler of whole values would get it. The recorded result
// is not such a handler's verdict.
func (e *fixtureExport) addWhole(f kv.Conflict, want bool) {
	call := kv.MergeCall{Versions: f.Versions, Base: f.Base, New: f.New}
	if f.Base != nil && f.Base.Deleted {
		call.Base, call.New = nil, true
	}
	if e.written++; want {
		e.without["the handler did not get the whole values, which needs --merge whole"]++
	}
	e.cases = append(e.cases, fixture.New(nameOf(f), callInput(f, call)))
}

// callInput returns the input of a call of the handler.
func callInput(f kv.Conflict, call kv.MergeCall) plugins.Input {
	in := plugins.Input{New: call.New, Config: []byte(f.Config)}
	if stamps := fieldstamp.List(call.Stamps).Stamps(); len(stamps) > 0 {
		in.Stamps, in.Edit = handlers.HostStamps(stamps), call.Edit-1
	}
	var types []kv.ValueType
	add := func(v kv.Version) plugins.Version {
		if v.Deleted {
			v.Type = ""
		}
		types = append(types, v.Type)
		return inputVersion(v)
	}
	for _, v := range call.Versions {
		in.Versions = append(in.Versions, add(v))
	}
	if call.Base != nil {
		in.Base = new(add(*call.Base))
	}
	in.Key = []byte(value.HandlerKey(f.Key, types...))
	return in
}

func nameOf(f kv.Conflict) string {
	return fmt.Sprintf("%s/%s %s", f.Table, shell.Cell(f.Key), shell.ShortHash(f.ID))
}

// addCase adds a fixture. Of found it uses the overlaps.
func (e *fixtureExport) addCase(name string, in plugins.Input, recorded kv.Outcome, found plugins.Verdict, want bool) {
	out := fixture.New(name, in)
	if want {
		var why string
		if out.Want, why = wantOf(recorded, found); out.Want == nil {
			e.without[why]++
		}
	}
	e.cases = append(e.cases, out)
}

// summary describes what was exported and what was skipped.
func (e *fixtureExport) summary(file string) string {
	parts := []string{shell.Plural(e.written, "conflict") + " written"}
	if file != "" {
		parts[0] += " to " + shell.Printable(file)
	}
	if len(e.cases) > e.written {
		parts[0] += fmt.Sprintf(", as %d calls of the handler", len(e.cases))
	}
	if e.incomplete > 0 {
		parts = append(parts, fmt.Sprintf("%d without their first calls, which this node has not kept", e.incomplete))
	}
	if e.withoutCalls > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped, because this node has no record of their calls: read their keys at this node, and export again", e.withoutCalls))
	}
	if e.trapped > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped, because their handler trapped and only the node that ran it has the calls: "+
			"export with the --addr of the merger that 'kvnode conflict ls' names, or run 'kvnode conflict replay ID --plugin PLUGIN' here", e.trapped))
	}
	if e.unknown > 0 {
		parts = append(parts, fmt.Sprintf("%d skipped, because this node does not have their versions", e.unknown))
	}
	if e.unasked > 0 {
		parts = append(parts, fmt.Sprintf("%d of Redis tables skipped, because one side has only changed the expiry time", e.unasked))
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
		return shell.WrapOutputError(os.WriteFile(file, out.Bytes(), 0o600))
	}
	_, err := out.WriteTo(sh.Stdout)
	return shell.WrapOutputError(err)
}

// inputOf converts a recorded conflict to the input of a handler.
func inputOf(f kv.Conflict) plugins.Input {
	in := plugins.Input{Key: []byte(f.Key), New: f.New, Config: []byte(f.Config)}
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
func wantOf(o kv.Outcome, found plugins.Verdict) (want *fixture.Want, why string) {
	switch o.Verdict {
	case "value":
		if o.Value == nil {
			return nil, "the value was too long to be sent to this node"
		}
		return fixture.Expect(plugins.Verdict{Kind: plugins.Set, Value: o.Value, Overlaps: found.Overlaps, NumOverlaps: found.NumOverlaps}), ""
	case "delete":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Delete, Overlaps: found.Overlaps, NumOverlaps: found.NumOverlaps}), ""
	case "keep":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Keep}), ""
	case "error":
		return fixture.Expect(plugins.Verdict{Kind: plugins.Failed, Message: withoutSourceLine(o.Reason)}), ""
	case "trap":
		return nil, "the handler trapped"
	case "policy":
		return nil, "the table's policy resolved it"
	default:
		return nil, "no handler has run on it"
	}
}

// sourceLine is what the SDK for JavaScript appends to the message of an exception.
var sourceLine = regexp.MustCompile(` \(at [^()]+:\d+\)$`)

// withoutSourceLine returns the part of an error that stays the same when the handler's lines move.
func withoutSourceLine(message string) string { return sourceLine.ReplaceAllString(message, "") }
