package engine

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// slow takes a second to load, and ten milliseconds to run.
type slow struct {
	anyModule

	now *time.Time
}

func (s slow) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) {
	*s.now = s.now.Add(time.Second)
	return s, nil
}

func (s slow) Judge(context.Context, string, []replica.Version, *replica.Version) (Verdict, error) {
	*s.now = s.now.Add(10 * time.Millisecond)
	return Verdict{Kind: kv.VerdictKeep}, nil
}

func TestWhatARunTookIsWithoutTheLoadingOfTheModule(t *testing.T) {
	s := newSolo(t)
	now := time.Unix(1, 0)
	s.core().shared.loader = newLoader(s.core().shared.store, slow{now: &now}, func() time.Time { return now }, s.core().shared.report)
	s.create("carts")
	s.install("carts", "module")
	s.forkIn("carts", "k")
	s.value("carts", "k")
	require.Equal(t, time.Unix(1, 0).Add(time.Second+10*time.Millisecond), now, "it was loaded for this run")
	entry := s.core().shared.journal.list()[0]
	require.Equal(t, "keep", entry.Verdict)
	require.Equal(t, 10*time.Millisecond, entry.Took)
	require.Equal(t, 10*time.Millisecond, s.core().shared.store.runs.all().Took)
}

// recordsLoads notes each module that it loads.
type recordsLoads struct {
	anyModule

	loads *[]string
}

func (r recordsLoads) Load(_ context.Context, module []byte, _ kv.Limits) (LoadedHandler, error) {
	*r.loads = append(*r.loads, string(module))
	return r, nil
}

func TestTheMostRecentlyUsedModulesStayLoaded(t *testing.T) {
	s := newSolo(t)
	var loads []string
	s.core().shared.loader = newLoader(s.core().shared.store, recordsLoads{loads: &loads}, s.core().shared.cfg.Now, s.core().shared.report)
	s.create("carts")
	const numModules = 5 * maxIdleModules
	use := func(i int) {
		s.activate("carts", "p"+strconv.Itoa(i))
		s.d.Prepare()
	}
	for i := range numModules {
		s.install("p"+strconv.Itoa(i), "module "+strconv.Itoa(i))
		use(i)
	}
	require.Len(t, loads, numModules)
	loads = nil
	for i := range maxIdleModules + 2 {
		use(numModules - 1 - i)
	}
	require.Equal(t, []string{"module " + strconv.Itoa(numModules-maxIdleModules-2)}, loads)
}

// late returns a node with the tables carts and bills, each with a conflict, whose module lost its
// bytes before it was ever loaded.
func late(t *testing.T) *solo {
	t.Helper()
	s := newSolo(t)
	s.create("carts")
	s.create("bills")
	s.install("carts", "module")
	s.activate("bills", "carts")
	closed := s.core().shared.loader
	s.core().shared.loader = newLoader(s.core().shared.store, anyModule{}, s.core().shared.cfg.Now, s.core().shared.report)
	require.NoError(t, closed.close())
	sum := sha256.Sum256([]byte("module"))
	require.NoError(t, LoseModule(s.d.engine, hex.EncodeToString(sum[:])))
	s.step()
	s.forkIn("carts", "k")
	s.forkIn("bills", "k")
	return s
}

// invalidReasonHandler gives reasons that are not valid UTF-8.
type invalidReasonHandler struct{ anyModule }

func (invalidReasonHandler) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) {
	return invalidReasonHandler{}, nil
}

func (invalidReasonHandler) Judge(_ context.Context, key string, _ []replica.Version, _ *replica.Version) (Verdict, error) {
	if key == "trap" {
		return Verdict{}, &Trap{Reason: "no \xff\xfe cart", Fuel: 7}
	}
	return Verdict{Kind: kv.VerdictError, Reason: "no \xff\xfe cart"}, nil
}

func TestReasonsThatTravelAreTexts(t *testing.T) {
	s := newSolo(t)
	s.core().shared.loader = newLoader(s.core().shared.store, invalidReasonHandler{}, s.core().shared.cfg.Now, s.core().shared.report)
	s.create("carts")
	s.install("carts", "module")
	for _, key := range []string{"trap", "fail"} {
		s.fork(key)
		carts, err := s.core().shared.store.table("carts")
		require.NoError(t, err)
		job, _ := s.core().shared.job(carts, key, carts.siblings(key))
		v, err := s.core().shared.loader.run(t.Context(), job)
		if trap, ok := asTrap(err); ok {
			require.Equal(t, "trap", key)
			require.Equal(t, &Trap{Reason: "no ? cart", Fuel: 7}, trap)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "fail", key)
		require.Equal(t, "no ? cart", v.reason)
	}
}

// state returns the state that a reader sees for the key k of a table.
func (s *solo) state(table string) (state kv.State) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		entry, err := e.Get(ctx, table, "k")
		state = entry.State
		return err
	})
	return state
}

func TestReaderTriesAModuleAgainOnceItsBytesHaveArrived(t *testing.T) {
	s := late(t)
	require.Equal(t, kv.Unavailable, s.state("carts"))
	s.install("carts", "module")
	require.Equal(t, kv.Kept, s.state("carts"), "handlers were not prepared again meanwhile")
}

func TestReaderSeesNoVerdictOfAModuleWhoseBytesHaveGone(t *testing.T) {
	s := late(t)
	s.install("carts", "module")
	require.Equal(t, kv.Kept, s.state("carts"))
	require.NoError(t, LoseModule(s.d.engine, s.core().shared.store.activeHandlers()[0].SHA256))
	require.Equal(t, kv.Unavailable, s.state("carts"), "handlers were not prepared again meanwhile")
	s.install("carts", "module")
	require.Equal(t, kv.Kept, s.state("carts"))
}

func TestModuleWhoseBytesAreMissingIsNotLookedForUntilMoreArrive(t *testing.T) {
	s := late(t)
	require.Equal(t, kv.Unavailable, s.state("carts"))
	sha := s.core().shared.store.activeHandlers()[0].SHA256
	s.create("other")
	require.Contains(t, s.core().shared.store.facts.Complete, sha, "that they are missing is known")
	require.Equal(t, kv.Unavailable, s.state("carts"))
	require.Empty(t, s.core().shared.loader.loaded, "nobody has tried to load it")
}

func TestWatchersOfAllTablesAreToldOfAModuleThatAReaderLoadedFirst(t *testing.T) {
	s := late(t)
	watches := map[string]*Subscription{}
	for _, table := range []string{"carts", "bills"} {
		w, err := s.d.Watch(table, kv.Pattern{})
		require.NoError(t, err)
		watches[table] = w
		require.Equal(t, kv.Unavailable, s.state(table))
	}
	s.install("carts", "module")
	require.Equal(t, kv.Kept, s.state("carts"))
	s.d.Prepare()
	for table, w := range watches {
		changes, err := w.Changes()
		require.NoError(t, err)
		require.Len(t, changes, 1, table)
		require.Equal(t, kv.Kept, changes[0].Entry.State, table)
	}
	s.d.Prepare()
	changes, err := watches["carts"].Changes()
	require.NoError(t, err)
	require.Empty(t, changes, "they are told once")
}

// impureLater answers "early" until the key "sample" reveals that it is impure. Its later answers
// are correct.
type impureLater struct {
	anyModule

	impurity *error
}

var _ PurityReporter = impureLater{}

func (c impureLater) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) { return c, nil }

func (c impureLater) Doubt() error { return *c.impurity }

func (c impureLater) Judge(_ context.Context, key string, _ []replica.Version, _ *replica.Version) (Verdict, error) {
	value := "right"
	if *c.impurity == nil && key == "early" {
		value = "early"
	}
	if key == "sample" {
		*c.impurity = errors.New("it is not pure")
	}
	return Verdict{Kind: kv.VerdictValue, Value: []byte(value)}, nil
}

func TestWhatAHandlerSaidBeforeItWasFoundNotToBePureIsComputedAgain(t *testing.T) {
	var reported []Event
	s := newSolo(t, func(c *Config) { c.Events = func(e Event) { reported = append(reported, e) } })
	s.core().shared.loader = newLoader(s.core().shared.store, impureLater{impurity: new(error)}, s.core().shared.cfg.Now, s.core().shared.report)
	s.create("carts")
	s.create("bills")
	s.install("carts", "module")
	s.activate("bills", "carts")
	for _, table := range []string{"carts", "bills"} {
		s.forkIn(table, "early")
		s.forkIn(table, "sample")
	}
	w, err := s.d.Watch("bills", kv.Pattern{})
	require.NoError(t, err)
	require.Equal(t, "early", s.value("bills", "early"))
	require.Equal(t, "right", s.value("carts", "sample"))
	require.Equal(t, "right", s.value("bills", "early"))
	require.Equal(t, "right", s.value("bills", "sample"))

	changes, err := w.Changes()
	require.NoError(t, err)
	require.Len(t, changes, 2, "watchers are told of all conflicts of the tables that use it")
	var alarms []Event
	for _, e := range reported {
		if e.Kind == EventImpure {
			alarms = append(alarms, e)
		}
	}
	require.Len(t, alarms, 1)
	require.Equal(t, "carts", alarms[0].Table)
	require.Equal(t, "sample", alarms[0].Key)
	require.EqualError(t, alarms[0].Err, "it is not pure")
}

// value returns the value that a reader sees for a key.
func (s *solo) value(table, key string) (value string) {
	s.t.Helper()
	s.call(func(ctx context.Context, e *Engine) error {
		entry, err := e.Get(ctx, table, key)
		value = string(entry.Value)
		return err
	})
	return value
}

func TestOneFindingIsReportedOnceForAllLimitsOfAModule(t *testing.T) {
	alarms := 0
	s := newSolo(t, func(c *Config) {
		c.Events = func(e Event) {
			if e.Kind == EventImpure {
				alarms++
			}
		}
	})
	s.core().shared.loader = newLoader(s.core().shared.store, &impureAtOnce{}, s.core().shared.cfg.Now, s.core().shared.report)
	for table, fuel := range map[string]uint64{"carts": 1, "bills": 2} {
		s.create(table)
		s.call(func(ctx context.Context, e *Engine) error {
			_, err := e.InstallPlugin(ctx, table, []byte("module"), kv.Limits{Fuel: fuel})
			return err
		})
		s.forkIn(table, "k")
		s.value(table, "k")
	}
	require.Equal(t, 1, alarms)
}

// impureAtOnce is found to be impure by the first call of each loaded instance.
type impureAtOnce struct {
	anyModule

	impurity error
}

var _ PurityReporter = (*impureAtOnce)(nil)

func (*impureAtOnce) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) {
	return &impureAtOnce{}, nil
}

func (f *impureAtOnce) Doubt() error { return f.impurity }

func (f *impureAtOnce) Judge(context.Context, string, []replica.Version, *replica.Version) (Verdict, error) {
	f.impurity = errors.New("it is not pure")
	return Verdict{Kind: kv.VerdictKeep}, nil
}

func TestStrictResetIsTheSameRecordAsNone(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	for name, limits := range map[string]kv.Limits{"carts": {Reset: kv.ResetStrict}, "quick": {Reset: kv.ResetNone}} {
		s.call(func(ctx context.Context, e *Engine) error {
			_, err := e.InstallPlugin(ctx, name, []byte("module"), limits)
			return err
		})
	}
	s.activate("carts", "carts")
	t1, err := s.core().shared.store.table("carts")
	require.NoError(t, err)
	rec, _ := s.core().shared.store.handler(t1)
	require.Equal(t, kv.Limits{}, rec.Limits)
	s.activate("carts", "quick")
	rec, _ = s.core().shared.store.handler(t1)
	require.Equal(t, kv.Limits{Reset: kv.ResetNone}, rec.Limits)
}

func TestALoadedModuleIsFoundEvenIfTheCallIsCanceled(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "module")
	l := newLoader(s.core().shared.store, invalidReasonHandler{}, s.core().shared.cfg.Now, s.core().shared.report)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 64 {
		_, err := l.load(ctx, s.core().shared.store.activeHandlers()[0])
		require.NoError(t, err)
		cancel()
	}
}
