package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// Options configure a run. Program and Logs are required; other zero fields take their defaults.
type Options struct {
	// Program is the path of the binary whose command "start" runs a node.
	Program string
	// Logs is an existing directory for the nodes' logs and the log of episodes and violations.
	Logs string
	// Nodes is the size of the cluster, from 2 to 9. Default 5.
	Nodes int
	// Sites spreads the nodes over this many sites, from 2 to MaxSites, with a slow link between them. It
	// excludes Replicas and Content. Default none.
	Sites int
	// Replicas is the number of read replicas, up to MaxReplicas. Default none.
	Replicas int
	// Devices is the number of devices that edit the three-way tables, up to MaxReplicas. It requires OnDisc,
	// and excludes Consistent, Sites, Replicas and Content. Default none.
	Devices int
	// Content adds a content table. It requires OnDisc, and excludes Consistent.
	Content bool
	// Duration is how long to keep starting episodes. The last checkpoint comes after it. Default
	// one minute.
	Duration time.Duration
	// Episodes is how many episodes to play, instead of a Duration. Default: as many as there is
	// time for.
	Episodes int
	// OnDisc gives the nodes data directories that survive restarts, and puts the tables on disk.
	OnDisc bool
	// Consistent selects strong tables. It requires three nodes and implies OnDisc.
	Consistent bool
	// Seed gives the episodes and the clients' choices. Default: a random one.
	Seed uint64
	// Faults are the kinds of fault to inject. Default: all.
	Faults []Fault
	// Clients is how many clients each node has. Default 3.
	Clients int
	// Editors are shell commands that edit the three-way tables, in addition to the clients in this
	// process. The programs in internal/dev/scripts/edits show the protocol. Strong tables have no editors.
	Editors []string
	// Saves lets the editors also hold entries across faults, save them, and repeat those saves. The run then
	// lasts until every kind of fault has occurred, and leaves out the interrupted pushes and restores. It
	// requires OnDisc, and excludes Consistent, Sites and Content.
	Saves bool
	// Forms replaces the workload and the faults. People then edit documents at the nodes, at the devices and in the
	// browser's store, which are cut off at times, and every field must end with its latest change. An episode has 1,000
	// saves. It requires Devices and Node.js, and excludes Saves.
	Forms bool
	// Merge is the mode of the tables that are edited. Default: three-way. With kv.MergeSiblings
	// edits are lost, which shows that the check works.
	Merge kv.MergeMode
	// Progress, when set, is called by one goroutine at a time, about ten times a second.
	Progress func(Progress)

	// isInModel is described in model.go.
	isInModel bool
}

// Progress is the state of a run in progress.
type Progress struct {
	Elapsed, Of time.Duration
	Doing       string
	Episodes    int // completed
	Counts      ledger.Counts
	Violations  int
}

// Report is the result of a run.
type Report struct {
	ledger.Counts

	Seed     uint64
	Elapsed  time.Duration
	Episodes int
	// Faults counts the injected faults.
	Faults map[Fault]int
	// Restarts counts the restarts after traps that checkpoints saw. Watches counts the watches
	// that lasted from one checkpoint to the next and missed nothing.
	Restarts, Watches int
	// Refusals counts the refused writes by the prefix of their error.
	Refusals map[string]int
	// Replicas counts the faults of read replicas, and the operations of their clients.
	Replicas map[string]int
	// Devices counts the faults of devices, and the checks of their copies.
	Devices map[string]int
	// Content counts the operations on the content table, and the damaged chunk files.
	Content map[string]int
	// Edits counts the edits of the three-way tables by their outcome.
	Edits map[string]int
	// Forms counts the saves and the contested fields of a run with Options.Forms.
	Forms map[string]int
	// Counters counts the calls of the counters in a run with sites, and their checks.
	Counters map[string]int
	// Restores counts the interrupted restores by their fault, and their tables by the outcome.
	Restores map[string]int
	// The fields from here to Violations apply to strong tables. AtLeader counts the faults that
	// hit a leader, and Operations the clients' operations.
	AtLeader   map[Fault]int
	Operations map[string]int
	// Shards counts the operations on the sharded table, and its splits, merges and moves.
	Shards map[string]int
	// LoneTakeovers are the Takeovers during which no other fault was active.
	Takeovers, LoneTakeovers Takeovers
	// Violations are the violated guarantees, each with the history of its key.
	Violations []string
}

// minVoters is the smallest number of voters that survives the loss of a disk.
const minVoters = 3

func (o Options) withDefaults() Options {
	if o.Nodes == 0 {
		o.Nodes = 5
	}
	if o.Duration == 0 {
		o.Duration = time.Minute
	}
	for o.Seed == 0 {
		o.Seed = uint64(rand.Uint32()) // short enough to type
	}
	o.OnDisc = o.OnDisc || o.Consistent
	if o.Faults == nil {
		o.Faults = o.allFaults()
	}
	if o.Clients == 0 {
		o.Clients = 3
	}
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	return o
}

// allFaults returns the faults that apply.
func (o Options) allFaults() []Fault {
	faults := Faults()
	switch {
	case o.Consistent:
		faults = StrongTableFaults()
	case o.Content:
		faults = ContentTableFaults()
	case o.OnDisc:
		faults = FaultsOnDisk()
	}
	if o.Sites > 0 {
		faults = append(faults, SiteFaults(o.Consistent)...)
	}
	return faults
}

// run is the state of one run.
type run struct {
	o        Options
	ctx      context.Context //nolint:containedctx // the run's lifetime, which distinguishes an interrupt from a timeout
	began    time.Time
	cluster  *cluster
	ledger   *ledger.Ledger
	watchers []*watcher
	replicas *replicaSet      // nil if there are none
	devices  *deviceSet       // nil if there are none
	content  *contentWorkload // nil without Options.Content
	edits    *editWorkload
	counters *counterWorkload // nil without sites and eventual tables
	log      *os.File
	// clientGate is read-locked by each client call, and write-locked by a checkpoint.
	clientGate sync.RWMutex

	// These fields belong to the goroutine that runs the episodes. The exception is the field
	// traps, which the lane that injects traps uses too.
	report    Report
	snapshots []snapshot
	before    []int // restarts at the last checkpoint, by node
	restarts  restartLedger
	traps     int

	stopwatch stopwatch

	mu            sync.Mutex // guards what follows
	doing         string
	completed     int // completed episodes
	faults, aimed map[Fault]int
}

// Run starts a cluster, injects faults until the time is up or a guarantee is violated, and reports
// the results. All processes have exited when it returns. The error is ErrOptions, ErrCluster or
// that of ctx, and the report then covers what was done so far.
func Run(ctx context.Context, o Options) (Report, error) {
	o = o.withDefaults()
	switch {
	case !hasSignals:
		return Report{Seed: o.Seed}, fmt.Errorf("%w: injecting faults into real processes needs signals, which this system lacks; leave out --real", ErrOptions)
	case o.Nodes < 2 || o.Nodes > 9 || o.Duration < 0 || o.Episodes < 0 || o.Clients < 0:
		return Report{Seed: o.Seed}, fmt.Errorf("%w: use 2 to 9 nodes and a positive duration", ErrOptions)
	case o.Replicas < 0 || o.Replicas > MaxReplicas:
		return Report{Seed: o.Seed}, fmt.Errorf("%w: use 0 to %d replicas", ErrOptions, MaxReplicas)
	case o.Consistent && o.Nodes < minVoters:
		return Report{Seed: o.Seed}, fmt.Errorf("%w: strong tables need %d nodes to survive the loss of one", ErrOptions, minVoters)
	case o.Content && (o.Consistent || !o.OnDisc):
		return Report{Seed: o.Seed}, fmt.Errorf("%w: a content table is tested with eventual tables on disk", ErrOptions)
	case slices.Contains(o.Faults, Power) && !o.OnDisc:
		return Report{Seed: o.Seed}, fmt.Errorf("%w: the fault %q needs tables on disk", ErrOptions, Power)
	}
	if err := errors.Join(o.checkSites(), o.checkDevices(), o.checkSaves(), o.checkForms()); err != nil {
		return Report{Seed: o.Seed}, err
	}
	r := &run{
		o: o, began: time.Now(), ledger: ledger.New(nodeNames(o.Nodes)...), before: make([]int, o.Nodes), faults: map[Fault]int{},
		aimed: map[Fault]int{}, restarts: restartLedger{by: map[string][]string{}, limits: map[string]int{}},
	}
	if o.OnDisc {
		r.ledger = ledger.NewOnDisk(nodeNames(o.Nodes)...)
	}
	r.edits = newEditWorkload(r)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.ctx = ctx
	err := r.open(ctx)
	switch {
	case err != nil:
	case o.Consistent:
		err = r.tortureStrong(ctx)
	case o.isInModel:
		err = r.tortureModel(ctx)
	case o.Forms:
		err = r.tortureForms(ctx)
	default:
		err = r.torture(ctx)
	}
	if err == nil {
		err = r.tortureRestores(ctx)
	}
	if r.cluster != nil {
		err = errors.Join(err, r.cluster.close())
	}
	return r.finish(err)
}

// finish closes the log and fills the report.
func (r *run) finish(err error) (Report, error) {
	r.report.Counts, r.report.Violations = r.ledger.Counts(), r.ledger.Violations()
	r.report.Refusals, r.report.AtLeader = r.ledger.Refusals(), r.aimed
	r.report.Seed, r.report.Faults, r.report.Elapsed = r.o.Seed, r.faults, time.Since(r.began)
	if r.replicas != nil {
		r.report.Replicas = r.replicas.workload.Counts()
	}
	if r.devices != nil {
		r.devices.close()
		r.report.Devices = r.devices.counts
	}
	if !r.o.Consistent && !r.o.isInModel {
		r.report.Edits = r.edits.history.Counts()
	}
	if r.counters != nil {
		r.report.Counters = r.counters.history.Counts()
	}
	if r.content != nil {
		r.report.Content = r.content.counts
	}
	for _, v := range r.report.Violations {
		r.note("VIOLATION %s", v)
	}
	if r.log != nil {
		err = errors.Join(err, r.log.Close())
	}
	return r.report, err
}

// open starts the nodes.
func (r *run) open(ctx context.Context) (err error) {
	if r.log, err = os.Create(filepath.Join(r.o.Logs, "torture.log")); err != nil {
		return fmt.Errorf("logs: %w", err)
	}
	r.setActivity("start %d nodes", r.o.Nodes)
	name := "torture-" + strconv.FormatUint(r.o.Seed, 10) + "-" + strconv.Itoa(os.Getpid())
	if r.cluster, err = newCluster(ctx, name, r.o, r.ledger); err != nil {
		return err
	}
	starts := make([]error, r.o.Nodes)
	var wg sync.WaitGroup
	for i, n := range r.cluster.nodes {
		wg.Go(func() { starts[i] = r.cluster.start(ctx, n) })
	}
	wg.Wait()
	return errors.Join(starts...)
}

// setUpTables waits until the nodes are ready, and creates the tables.
func (r *run) setUpTables(ctx context.Context) error {
	for _, n := range r.cluster.nodes {
		if !n.awaitReady(ctx, settleTimeout) {
			return fmt.Errorf("%w: node %s does not become ready", ErrCluster, n.name)
		}
	}
	api, err := r.cluster.nodes[0].awaitClient(ctx)
	if err != nil {
		return err
	}
	if !r.awaitConnected(ctx) { // new options need the consent of all members
		return fmt.Errorf("%w: the nodes did not connect", ErrCluster)
	}
	for _, table := range tableNames() {
		options := optionsOf(table)
		if options.Scope = r.o.scopeOf(table); r.o.OnDisc {
			options.Storage = kv.OnDisk
		}
		if _, err := api.CreateTable(ctx, table, options); err != nil {
			return fmt.Errorf("create table %s: %w", table, err)
		}
	}
	if _, err := api.InstallPlugin(ctx, handlerTable, examples.Trap(), kv.Limits{}); err != nil {
		return fmt.Errorf("install handler: %w", err)
	}
	if err := r.startContent(ctx, api); err != nil {
		return err
	}
	if err := r.startReplicas(ctx, kv.TableOptions{}); err != nil { // with the nodes' default storage
		return err
	}
	if err := errors.Join(r.edits.createTables(ctx, api), r.createCounters(ctx, api)); err != nil {
		return err
	}
	if _, ok := r.awaitConvergence(ctx); !ok {
		return fmt.Errorf("%w: the nodes did not converge", ErrCluster)
	}
	// The start is not an episode in which all nodes stay connected, because a node's proxies refuse connections until it
	// has printed its address. If that delays a link by a second, both ends begin a cluster, and one restarts to join the other.
	r.restarts.total = r.numRestarts()
	return r.startDevices(ctx)
}

// torture creates eventual tables and runs episodes, each followed by a checkpoint.
func (r *run) torture(ctx context.Context) error {
	if err := r.setUpTables(ctx); err != nil {
		return err
	}
	defer r.edits.closeEditors()
	if err := r.edits.openEditors(ctx); err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	r.startClients(working, &work)
	plan := planner{rand: rand.New(rand.NewPCG(r.o.Seed, 0)), nodes: r.o.Nodes, faults: episodeFaults(r.o.Faults)}
	nextEpisode := r.withSites(plan, plan.next)
	for ctx.Err() == nil && r.hasNextEpisode() && len(r.ledger.Violations()) == 0 {
		e := nextEpisode()
		r.report.Episodes++
		r.setActivity("%s", e)
		checkReplicas := r.playWithReplicas(ctx, e)
		r.setActivity("heal all faults and compare the nodes")
		r.checkpoint(ctx, e, checkReplicas)
		r.rearm(ctx)
		r.endEpisode()
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	r.clientGate.Lock() // wait for calls in progress before stopping the clients
	stop()
	r.clientGate.Unlock()
	r.checkAfterEpisodes(ctx)
	return nil
}

// checkAfterEpisodes runs the checks for which the clients must have stopped.
func (r *run) checkAfterEpisodes(ctx context.Context) {
	switch {
	case r.o.Saves:
		r.edits.saveOpenForms(ctx)
	case r.devices != nil:
		r.devices.interruptPushes(ctx)
	}
	if r.content != nil && len(r.ledger.Violations()) == 0 {
		r.content.finish(ctx)
	}
	if len(r.ledger.Violations()) == 0 {
		r.setActivity("wait for confirmed mutations to be dropped")
		r.checkStable(ctx)
	}
}

func (r *run) endEpisode() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.completed++
}

// hasNextEpisode reports whether to run another episode. There is one even if the setup took all the
// time.
func (r *run) hasNextEpisode() bool {
	if r.o.Episodes > 0 {
		return r.report.Episodes < r.o.Episodes
	}
	if r.o.Saves && r.lacksFault() {
		return true
	}
	return r.report.Episodes == 0 || time.Since(r.began) < r.o.Duration
}

// startClients starts the clients and the watchers.
func (r *run) startClients(ctx context.Context, work *sync.WaitGroup) {
	for i, n := range r.cluster.nodes {
		for j := range r.o.Clients {
			number := i*r.o.Clients + j
			c := &client{name: "c" + strconv.Itoa(number), home: i, run: r, rand: rand.New(rand.NewPCG(r.o.Seed, uint64(number)+1))}
			work.Go(func() { c.work(ctx) })
		}
		w := &watcher{run: r, node: n, table: tableNames()[i%len(tableNames())]}
		r.watchers = append(r.watchers, w)
		work.Go(func() { w.work(ctx) })
	}
	r.edits.start(ctx, work)
	if r.devices != nil {
		r.devices.startEditors(ctx, work)
	}
	if r.counters != nil {
		r.counters.start(ctx, work)
	}
	work.Go(func() { r.reportProgress(ctx) })
}

// startReporting reports progress in the background. The returned function stops that, and waits for it.
func (r *run) startReporting(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { r.reportProgress(ctx) })
	return func() {
		cancel()
		reporter.Wait()
	}
}

// reportProgress reports progress until ctx is done.
func (r *run) reportProgress(ctx context.Context) {
	poll(ctx, func() bool {
		r.mu.Lock()
		doing, over := r.doing, r.completed
		r.mu.Unlock()
		r.o.Progress(Progress{
			Elapsed: time.Since(r.began), Of: r.o.Duration, Doing: doing, Episodes: over,
			Counts: r.ledger.Counts(), Violations: len(r.ledger.Violations()),
		})
		return false
	})
}

// setActivity sets and logs the current activity.
func (r *run) setActivity(format string, args ...any) {
	r.mu.Lock()
	r.doing = fmt.Sprintf(format, args...)
	r.mu.Unlock()
	r.note(format, args...)
}

// note writes a line to the run's log. It ignores write errors, since the report has the violations
// too.
func (r *run) note(format string, args ...any) {
	if r.log != nil {
		_, _ = fmt.Fprintf(r.log, "%s %s\n", time.Now().UTC().Format("15:04:05.000"), strings.TrimSpace(fmt.Sprintf(format, args...)))
	}
}

// rearm activates the handler again if it may have used up its restarts, which would end them for an hour.
func (r *run) rearm(ctx context.Context) {
	const restartsPerActivation = 3
	if r.report.Restarts < r.restarts.atActivation+restartsPerActivation {
		return
	}
	api, err := r.cluster.nodes[0].awaitClient(ctx)
	if err != nil {
		return
	}
	if _, err := api.Disable(ctx, handlerTable); err != nil {
		return
	}
	r.restarts.atActivation = r.report.Restarts
	// Overwrite the old siblings first, or they would trap again and count as the same conflict.
	w := write{place: ledger.Place{Table: handlerTable, Key: poisonKey}, level: kv.AckAll}
	r.traps++
	r.write(ctx, r.cluster.nodes[0], api, w, fmt.Sprintf("antidote-%d", r.traps), false)
	if _, err := api.Activate(ctx, handlerTable, handlerTable); err != nil && ctx.Err() == nil {
		r.ledger.Fail("the handler cannot be activated again: %v", err)
	}
}
