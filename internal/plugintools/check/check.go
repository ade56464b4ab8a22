// Package check runs property-based tests on a plugin's handler and functions, and shrinks a
// counterexample for each property that it violates.
//
// Nodes agree on what readers see as long as the handler is deterministic, because merged values
// are not written back and every node passes equal siblings in the same order. So only a few
// properties are required: the same input gives the same verdict, and no input traps or runs out of
// fuel, since a trap restarts the merging node.
//
// Nodes also accept a plugin that has not been checked, because one may have to be installed in an emergency.
//
// The other properties, such as commutativity and idempotence, are recommended. Users expect them
// of a merge, and they matter when a client writes back what it read, which turns the handler's
// results into its inputs.
//
// A three-way handler has other recommended properties, since its table applies each edit exactly
// once. They are tested on equal versions and on generated histories of several rounds.
//
// Conflicts are generated from a seed, by mutating the values of fixtures and recorded conflicts.
// The same module, configuration and seed give the same report, apart from its time.
// That is why the search is bounded by runs and fuel, and not by time. A library such as rapid cannot generate
// the values, because it needs to know their type, and only the fixtures reveal their format.
//
// A plugin's functions must repeat their answers too, and must not trap. Their calls are generated
// from the sequences among the fixtures. If the plugin has only functions, the properties of handlers
// are replaced by one: that it answers every conflict with an error.
//
// properties.go lists the properties. safety.go, algebra.go, size.go and scale.go test them. corpus.go,
// generate.go, mutate.go and hostile.go generate conflicts, and shrink.go minimises them. function.go
// and function_inputs.go do the same for functions. threeway.go has the properties of three-way
// handlers, history.go generates their histories, and parts.go the edits in those. stamps.go has those
// of field stamps, rule*.go those of a plugin with rules of its own, shape.go that of its upgrade, and write*.go those of check_write.
package check

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// DefaultRuns is the default number of conflicts per property. It takes a few seconds for a handler
// written in Go.
const DefaultRuns = 300

// maxPropertyFuel bounds the search for one property to about a quarter of a second. It is measured
// in fuel so that the search stops at the same point on every machine.
const maxPropertyFuel = 500_000_000

// Bounds on shrinking one counterexample: its total fuel, and its number of calls.
const (
	maxShrinkFuel  = 2_000_000_000
	maxShrinkCalls = 4000
)

// ErrConfig means that a field of Config is invalid. The message names it.
var ErrConfig = errors.New("bad check configuration")

// Config configures a check. The zero Config is usable.
type Config struct {
	// Limits are those that the handler will be installed with. plugins.ResetNone adds the purity
	// property. All other properties are tested with ResetStrict, which is what a node falls back
	// to. The zero Limits mean those that the module declares.
	Limits plugins.Limits
	// Merge is the mode of the handler's tables. Empty means the module's default.
	Merge kv.MergeMode
	// Fixtures are the author's test cases. The handler must pass them, and their values seed the
	// generator. Without Fixtures or Recorded, the generator uses arbitrary lines, numbers and
	// JSON, which a handler for a specific format will refuse.
	Fixtures []fixture.Case
	// Recorded are conflicts that a node has seen. Their expectations are ignored. All of them are
	// tested for traps; the other properties use at most Runs of them.
	Recorded []fixture.Case
	// HandlerConfig is the handler configuration of generated conflicts. If it is empty, the required
	// properties are tested with those of all given conflicts. The others depend on the rules that a
	// configuration sets, so they are tested with the one that all given conflicts share, or with none.
	HandlerConfig string
	// Runs is the number of conflicts generated per property; default DefaultRuns. More take longer
	// and find more.
	Runs int
	// Seed seeds the generator.
	Seed uint64
	// Now is the clock of the report; default time.Now.
	Now func() time.Time
}

// Subject is a handler under test, in each of the ways that it can be run. If Reused also runs
// functions, as a *plugins.Module does, they are checked, and the other resolvers must run them too.
type Subject struct {
	Info plugins.Info
	// Limits are those that it runs with, defaults filled.
	Limits plugins.Limits
	// Reused is the main resolver. Its instances are reset and reused, as on a node.
	Reused fixture.Resolver
	// Fresh returns a resolver that has never run. The creator of the Subject closes it.
	Fresh func(context.Context) (fixture.Resolver, error)
	// Interpreted runs the handler in the interpreter.
	Interpreted fixture.Resolver
	// Unreset is not reset between calls. Doubt returns any impurity that its host has detected.
	Unreset fixture.Resolver
	Doubt   func() error
	// WithFuel returns a resolver with a higher fuel limit, to measure a call that ran out. The
	// creator of the Subject closes it. WithFuel may be nil.
	WithFuel func(ctx context.Context, fuel uint64) (fixture.Resolver, error)
}

// Run checks a module. It returns ErrConfig, or an error of package plugins if the module cannot be
// loaded or run, or rejects a configuration. A violated property is not an error; see Report.
func Run(ctx context.Context, module []byte, c Config) (Report, error) {
	// The module is loaded several times, and compiled once.
	dir, err := os.MkdirTemp("", "kvnode-check-")
	if err != nil {
		return Report{}, fmt.Errorf("%w: %w", plugins.ErrHost, err)
	}
	declared := pluginlimits.Of(module)
	if c.Limits == (plugins.Limits{}) {
		l := declared.Limits.Fill(kv.Limits{}, kv.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte})
		c.Limits = plugins.Limits{
			Fuel: l.Fuel, FuelPerByte: l.FuelPerByte, MemoryBytes: l.MemoryBytes, MemoryPerByte: l.MemoryPerByte,
			OutputBytes: l.OutputBytes, Reset: plugins.Reset(l.Reset),
		}
	}
	hosts := &hosts{module: module, declared: declared, limits: c.Limits, cache: dir}
	report, err := hosts.run(ctx, c)
	return report, errors.Join(err, hosts.close(context.WithoutCancel(ctx)), os.RemoveAll(dir))
}

// hosts owns everything that is loaded for one run.
type hosts struct {
	module   []byte
	declared pluginlimits.Declared
	limits   plugins.Limits
	cache    string
	all      []*plugins.Host
}

func (h *hosts) run(ctx context.Context, c Config) (Report, error) {
	compiled := plugins.Config{CacheDir: h.cache, Workers: 1}
	reused, err := h.load(ctx, compiled, plugins.ResetStrict)
	if err != nil {
		return Report{}, err
	}
	interpreted, err := h.load(ctx, plugins.Config{Workers: 1, Interpret: true}, plugins.ResetStrict)
	if err != nil {
		return Report{}, err
	}
	unsampled := compiled
	unsampled.Random = func(uint64) uint64 { return 0 }
	unreset, err := h.load(ctx, unsampled, plugins.ResetNone)
	if err != nil {
		return Report{}, err
	}
	return examineSubject(ctx, Subject{
		Info: reused.Info(), Limits: reused.Limits(), Reused: reused, Interpreted: interpreted, Unreset: unreset, Doubt: unreset.Doubt,
		Fresh: func(ctx context.Context) (fixture.Resolver, error) { return h.load(ctx, compiled, plugins.ResetStrict) },
		WithFuel: func(ctx context.Context, fuel uint64) (fixture.Resolver, error) {
			limits := h.limits
			limits.Fuel, limits.FuelPerByte, limits.Reset = fuel, 0, plugins.ResetStrict
			return h.loadWith(ctx, compiled, limits)
		},
	}, c, &h.declared)
}

// load loads the module with the limits of the check and a reset mode.
func (h *hosts) load(ctx context.Context, c plugins.Config, reset plugins.Reset) (*plugins.Module, error) {
	limits := h.limits
	limits.Reset = reset
	return h.loadWith(ctx, c, limits)
}

// loadWith loads the module in a host of its own.
func (h *hosts) loadWith(ctx context.Context, c plugins.Config, limits plugins.Limits) (*plugins.Module, error) {
	host, err := plugins.NewHost(c)
	if err != nil {
		return nil, err
	}
	h.all = append(h.all, host)
	return host.Load(ctx, h.module, limits)
}

func (h *hosts) close(ctx context.Context) error {
	var errs []error
	for _, host := range h.all {
		errs = append(errs, host.Close(ctx))
	}
	return errors.Join(errs...)
}

// Examine checks a handler that the caller has loaded. An error means that the check could not run,
// not that the handler is at fault. It leaves out the property size, which needs the module.
func Examine(ctx context.Context, s Subject, c Config) (Report, error) {
	return examineSubject(ctx, s, c, nil)
}

func examineSubject(ctx context.Context, s Subject, c Config, declared *pluginlimits.Declared) (Report, error) {
	if c.Runs < 0 {
		return Report{}, fmt.Errorf("%w: Runs is %d, want at least 0", ErrConfig, c.Runs)
	}
	if c.Merge != "" && c.Merge != kv.MergeThreeWay && c.Merge != kv.MergeSiblings {
		return Report{}, fmt.Errorf("%w: Merge is %q, want three-way or siblings", ErrConfig, c.Merge)
	}
	if c.Runs == 0 {
		c.Runs = DefaultRuns
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	report := Report{
		SHA256: s.Info.SHA256, Rewriter: plugins.Rewriter, Limits: limitsOf(s.Limits, c.Limits.Reset), Time: c.Now().UTC(), Seed: c.Seed, Runs: c.Runs,
		Fixtures: len(c.Fixtures), Recorded: len(c.Recorded), Deletes: hasDeletes(c.Fixtures),
	}
	for _, kind := range functionsOf(s.Reused) {
		report.Functions = append(report.Functions, string(kind))
	}
	var fixtures, recorded, writes, recordedWrites []fixture.Case
	c.Fixtures, fixtures, writes = separate(c.Fixtures)
	c.Recorded, recorded, recordedWrites = separate(c.Recorded)
	given, err := acceptedCorpus(ctx, s.Reused, &c)
	if err != nil {
		return Report{}, err
	}
	k := &checker{subject: s, config: c, corpus: given, declared: declared, costliestLimit: s.Limits.Fuel}
	if err := k.examineHandler(ctx, &report); err != nil {
		return Report{}, err
	}
	ofWrites, err := k.examineWrites(ctx, writes, recordedWrites)
	if err != nil {
		return Report{}, err
	}
	report.Laws = append(report.Laws, ofWrites...)
	if len(report.Functions)+len(fixtures)+len(recorded) > 0 {
		examined, err := k.examineFunctions(ctx, fixtures, recorded)
		if err != nil {
			return Report{}, err
		}
		report.Laws = append(report.Laws, examined...)
	}
	report.Fuel, report.Calls = k.fuelSummary(), k.calls
	return report, nil
}

// acceptedCorpus returns the corpus of the given conflicts, apart from those that test the rejection
// of a configuration. A handler may assume that its configuration has passed its check.
func acceptedCorpus(ctx context.Context, r fixture.Resolver, c *Config) (*corpus, error) {
	if err := fixture.CheckConfig(ctx, r, c.HandlerConfig); err != nil {
		return nil, err
	}
	accepted, err := fixture.Accepted(ctx, r, c.Fixtures)
	if err != nil {
		return nil, err
	}
	recorded, err := fixture.Accepted(ctx, r, c.Recorded)
	if err != nil {
		return nil, err
	}
	given := newCorpus(accepted, recorded, c.Runs)
	if c.HandlerConfig != "" {
		given.configs = []string{c.HandlerConfig}
	}
	return given, nil
}

// separate returns the cases for the handler, for functions and for check_write. Unnamed ones are named after
// their place among all cases.
func separate(cases []fixture.Case) (conflicts, sequences, writes []fixture.Case) {
	for i, c := range cases {
		c.Name = c.Label(i)
		switch {
		case c.Sequence != nil:
			sequences = append(sequences, c)
		case c.Write() != nil:
			writes = append(writes, c)
		default:
			conflicts = append(conflicts, c)
		}
	}
	return conflicts, sequences, writes
}

// hasDeletes reports whether a version of any case is a delete.
func hasDeletes(cases []fixture.Case) bool { return slices.ContainsFunc(cases, fixture.Case.HasDelete) }

// examineHandler adds the properties of the handler to the report.
func (k *checker) examineHandler(ctx context.Context, r *Report) error {
	if len(r.Functions) > 0 && len(k.corpus.conflicts) == 0 {
		if none, err := k.examineNoHandler(ctx); err != nil || none.State == Held {
			r.Laws = append(r.Laws, none)
			return err
		}
	}
	if k.isThreeWay() {
		r.Merge = kv.MergeThreeWay
	}
	if err := k.upgradeCorpus(ctx); err != nil {
		return err
	}
	for _, l := range k.properties() {
		examined, err := k.examine(ctx, l)
		if err != nil {
			return err
		}
		r.Laws = append(r.Laws, examined)
	}
	if err := k.conclude(ctx, r); err != nil {
		return err
	}
	if k.rules() != nil {
		examined, err := k.examineRuleErrors(ctx)
		if err != nil {
			return err
		}
		r.Laws = slices.Insert(r.Laws, slices.IndexFunc(r.Laws, func(l Property) bool { return !l.Needed }), examined)
	}
	if k.declared == nil {
		return nil
	}
	return k.examineSize(ctx, r)
}

// checker is the state of one check.
type checker struct {
	subject Subject
	config  Config
	corpus  *corpus
	// declared is nil if the module is not known.
	declared *pluginlimits.Declared
	// fresh holds resolvers that have served few calls.
	fresh []fixture.Resolver
	// fuel holds the fuel of each call that did not trap. interpreted is the interpreter's total.
	fuel        []uint64
	interpreted uint64
	calls       int
	// costliest is the most fuel of those calls, and costliestLimit that call's limit. isTight means
	// that one of them used more than half of its limit.
	costliest, costliestLimit uint64
	isTight                   bool
	// spent is the total fuel of all calls.
	spent uint64
	// ratio is the largest ratio of a merged value's size to the size of its inputs.
	ratio float64
	// scale holds the measurements on large values.
	scale []measurement
	// need is the measurement of the largest values that the handler can merge, given enough fuel.
	need measurement
	// trap is the first trap seen while testing another property. exhausted is the first call that
	// ran out of fuel.
	trap, exhausted *trapCase
	// upgraded has the values of the corpus that have an earlier shape, and what becomes of them.
	upgraded map[string][]byte
	// ruleNote describes the first error of a rule on a value of another type.
	ruleNote string
}

// isThreeWay reports whether the handler is checked for a three-way table.
func (k *checker) isThreeWay() bool {
	return k.config.Merge == kv.MergeThreeWay || k.config.Merge == "" && k.subject.Info.ThreeWay
}

// trapCase is a conflict on which the handler trapped.
type trapCase struct {
	in     plugins.Input
	reason string
}

// outcome is how one call ended.
type outcome struct {
	verdict plugins.Verdict
	// ownFuel is the part of the verdict's fuel that counts against the plugin's limit.
	ownFuel uint64
	// trap is the reason of a trap. exhausted means that the call ran out of fuel.
	trap      string
	exhausted bool
}

// String formats the outcome on one line.
func (o outcome) String() string {
	if o.trap != "" {
		return "a trap: " + o.trap
	}
	return fixture.Describe(o.verdict)
}

// call runs the handler the way a node does.
func (k *checker) call(ctx context.Context, in plugins.Input) (outcome, error) {
	o, err := k.callOn(ctx, k.subject.Reused, in)
	switch {
	case err != nil:
	case o.trap == "":
		k.noteFuel(o.ownFuel, k.subject.Limits.FuelFor(in.Size()))
		k.ratio = max(k.ratio, ratioOf(in, o.verdict))
	case o.exhausted && k.exhausted == nil:
		k.exhausted = &trapCase{in, o.trap}
	}
	return o, err
}

// noteFuel records the fuel and the limit of a call that did not trap.
func (k *checker) noteFuel(fuel, limit uint64) {
	k.fuel = append(k.fuel, fuel)
	k.isTight = k.isTight || fuel > limit/2
	if fuel > k.costliest {
		k.costliest, k.costliestLimit = fuel, limit
	}
}

// minRatioBytes is the smallest conflict that counts towards ratio. In smaller ones, fixed overhead
// dominates.
const minRatioBytes = 64

// ratioOf returns the ratio of a merged value's size to the size of its inputs, or 0 if that is not
// meaningful.
func ratioOf(in plugins.Input, v plugins.Verdict) float64 {
	bytes := total(in.Versions)
	if v.Kind != plugins.Set || bytes < minRatioBytes {
		return 0
	}
	return float64(len(v.Value)) / float64(bytes)
}

// noteTrap records the first trap seen while testing another property.
func (k *checker) noteTrap(in plugins.Input, reason string) {
	if k.trap == nil {
		k.trap = &trapCase{in, reason}
	}
}

// callOn runs the handler on r.
func (k *checker) callOn(ctx context.Context, r fixture.Resolver, in plugins.Input) (outcome, error) {
	if err := ctx.Err(); err != nil {
		return outcome{}, err
	}
	k.calls++
	if k.rules() != nil {
		return k.resolveByRules(ctx, r, in)
	}
	return k.resolve(ctx, r, in)
}

func (k *checker) resolve(ctx context.Context, r fixture.Resolver, in plugins.Input) (outcome, error) {
	v, err := r.Resolve(ctx, in)
	o := outcome{verdict: v}
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		o.verdict.Fuel, o.trap, o.exhausted, err = trap.Fuel, trap.Reason, trap.Fuel >= k.subject.Limits.FuelFor(in.Size()), nil
	}
	o.ownFuel = o.verdict.Fuel
	k.spent += o.verdict.Fuel
	return o, err
}

// examine searches for a conflict that violates the property.
func (k *checker) examine(ctx context.Context, l propertySpec) (Property, error) {
	examined := Property{Name: l.name, Rule: l.rule, Needed: l.required, State: Held}
	if l.irrelevant != "" {
		examined.State, examined.Note = NotApplicable, l.irrelevantNote()
		return examined, nil
	}
	limit := k.spent + maxPropertyFuel
	for in := range l.inputs(k, newGenerator(k, l.name, k.config.Runs)) {
		if k.spent > limit && l.name != propScale { // which has few inputs, and needs the largest
			break
		}
		if !l.required && l.name != propFixtures {
			in.Config = k.corpus.sharedConfig()
			in.Stamps, in.Edit = nil, 0 // they were made for other values and rules
		}
		f, err := l.test(ctx, k, in)
		if err != nil {
			return Property{}, err
		}
		if f.applies {
			examined.Count++
		}
		if f.problem != "" {
			return examined, k.minimise(ctx, l, in, f, &examined)
		}
	}
	if examined.Count == 0 {
		examined.State = NotApplicable
	}
	return examined, nil
}

// minimise marks the property as violated and shrinks the counterexample.
func (k *checker) minimise(ctx context.Context, l propertySpec, in plugins.Input, f finding, examined *Property) error {
	examined.State, examined.Problem, examined.Note = Broken, truncate(f.problem, maxProblem), l.exception
	if l.noShrink {
		return nil
	}
	calls, spent := k.calls+maxShrinkCalls, k.spent+maxShrinkFuel
	small, err := shrink(in, max(l.versions, 2), func(in plugins.Input) (bool, error) {
		if k.calls > calls || k.spent > spent {
			return false, nil
		}
		smaller, err := l.test(ctx, k, in)
		if smaller.problem != "" {
			f = smaller
		}
		return smaller.problem != "", err
	})
	examined.Problem = truncate(f.problem, maxProblem)
	examined.Counterexample = new(fixture.New("", small))
	if f.shown != nil {
		examined.Counterexample = f.shown
	}
	examined.Counterexample.Name = l.name
	return err
}
