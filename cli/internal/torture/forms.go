package torture

// With Options.Forms, people edit documents through forms that stay open: at each node, at each device, and in the
// browser's store. An episode has several rounds, in each of which every document gets one save. The devices, the browser
// and sometimes a node are cut off for some of the rounds. Otherwise a node is killed between two of them.
// After each episode, package formcheck checks the documents.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/cli/internal/formoptions"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/editcheck"
	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	numFormDocuments = 100
	roundsPerEpisode = 10
	formsPerDocument = 2
	// minSaveGap separates the saves of one document by more than the error of a device's estimate of the time.
	minSaveGap = 750 * time.Millisecond
	// The chances that a document's last form is saved again, and that another one is reloaded before its save.
	sameFormChance = 0.3
	reloadChance   = 0.6
	browserName    = "browser"
)

// formClient is a node's client, a device's, or the browser.
type formClient struct {
	name, addr string
	// kind describes it in the counts.
	kind   string
	editor editcheck.Editor
	// device is nil unless it is one.
	device *node
	// links connect its node, device or browser with the nodes.
	links *bus.Links
	// It is offline from the round offlineFrom until before offlineTo.
	offlineFrom, offlineTo int
}

func (c *formClient) isOfflineIn(round int) bool {
	return c.offlineFrom <= round && round < c.offlineTo
}

// form identifies an open form.
type form struct {
	client *formClient
	key    string
	number int
}

// formWorkload belongs to the goroutine that runs the episodes.
type formWorkload struct {
	run     *run
	options formoptions.Options
	rand    *rand.Rand
	history *formcheck.History
	boards  *formcheck.Boards
	keys    []string
	// clients has those of the nodes first, and the browser last.
	clients  []*formClient
	shown    map[form]editcheck.Answer
	lastForm map[string]form
	savedAt  map[string]time.Time
	// counts has the figures that the history lacks.
	counts map[string]int
}

func (o Options) checkForms() error {
	if o.Forms && (o.Devices == 0 || o.Saves) {
		return fmt.Errorf("%w: forms are tested with a device, and without saves", ErrOptions)
	}
	return nil
}

// tortureForms is torture for Options.Forms.
func (r *run) tortureForms(ctx context.Context) error {
	if err := r.setUpTables(ctx); err != nil {
		return err
	}
	w := &formWorkload{
		run: r, options: formoptions.From(ctx), rand: rand.New(rand.NewPCG(r.o.Seed, 0)), counts: map[string]int{},
		shown: map[form]editcheck.Answer{}, lastForm: map[string]form{}, savedAt: map[string]time.Time{},
	}
	browserLinks := bus.NewLinks()
	defer browserLinks.Close()
	defer w.closeClients()
	if err := errors.Join(w.createDocuments(ctx), w.openClients(ctx, browserLinks)); err != nil {
		return err
	}
	stopReporting := r.startReporting(ctx)
	defer stopReporting()

	r.edits.expectSuccess(ctx, w.playEpisodes(ctx))
	r.report.Forms = w.history.Counts()
	maps.Copy(r.report.Forms, w.counts)
	if !w.options.Orders {
		maps.Copy(r.report.Forms, w.boards.Counts())
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	return nil
}

func (w *formWorkload) createDocuments(ctx context.Context) error {
	initial, newHistory := formcheck.Initial, formcheck.NewHistory
	if w.options.Orders {
		initial, newHistory = formcheck.InitialOrder, formcheck.NewOrderHistory
	}
	var documents []kv.KV
	for i := range numFormDocuments {
		w.keys = append(w.keys, "d"+strconv.Itoa(i))
		documents = append(documents, kv.KV{Key: w.keys[i], Value: []byte(initial)})
	}
	w.history = newHistory(w.keys)
	documents = append(documents, w.newBoards()...)
	if err := w.createTable(ctx); err != nil {
		return err
	}
	if _, err := w.run.cluster.nodes[0].api().Put(ctx, formcheck.Table, documents); err != nil {
		return fmt.Errorf("create the documents: %w", err)
	}
	return nil
}

func (w *formWorkload) createTable(ctx context.Context) error {
	options := kv.TableOptions{Documents: true}
	switch {
	case w.options.Plugin != nil:
		// The plugin has all the rules.
	case w.options.Orders:
		options.HandlerConfig = new(formcheck.BuiltInOrderRules)
	default:
		options.HandlerConfig = new(formcheck.Rules)
	}
	if _, err := w.run.cluster.nodes[0].api().CreateTable(ctx, formcheck.Table, options); err != nil {
		return fmt.Errorf("create table %s: %w", formcheck.Table, err)
	}
	if w.options.Plugin == nil {
		return nil
	}
	return w.activateShop(ctx)
}

func (w *formWorkload) openClients(ctx context.Context, browserLinks *bus.Links) error {
	c := w.run.cluster
	for _, n := range c.nodes {
		w.clients = append(w.clients, &formClient{name: n.name, kind: "a node", addr: n.http, editor: &editcheck.GoEditor{}, links: c.links})
	}
	for _, d := range c.replicas {
		w.clients = append(w.clients, &formClient{name: d.name, kind: "a device", addr: d.http, editor: &editcheck.GoEditor{}, device: &d.node, links: d.links})
	}
	browserLinks.Attach(c.nodes[0].name, c.nodes[0].http)
	via, err := browserLinks.Via(browserName, c.nodes[0].name)
	if err != nil {
		return fmt.Errorf("proxy for the browser: %w", err)
	}
	browser, err := formcheck.StartBrowser(ctx, w.options.Browser, filepath.Join(w.run.o.Logs, browserName), via, w.run.log)
	if err != nil {
		return fmt.Errorf("%w: the browser's store needs Node.js 26 or later, and torture.log has its errors: %w", ErrOptions, err)
	}
	w.clients = append(w.clients, &formClient{name: browserName, kind: "the browser", editor: browser, links: browserLinks})
	return nil
}

func (w *formWorkload) closeClients() {
	for _, c := range w.clients {
		c.editor.Close()
	}
}

// playEpisodes returns a violation after which the run cannot continue, and records the others.
func (w *formWorkload) playEpisodes(ctx context.Context) error {
	r := w.run
	for {
		if err := w.checkpoint(ctx); err != nil || len(r.ledger.Violations()) > 0 {
			return err
		}
		if !r.hasNextEpisode() {
			return w.history.CheckTotals()
		}
		if w.options.Orders && r.report.Episodes > 0 {
			if err := w.reopenOrders(ctx); err != nil {
				return err
			}
		}
		r.report.Episodes++
		if err := w.playEpisode(ctx); err != nil {
			return err
		}
		r.endEpisode()
	}
}

func (w *formWorkload) playEpisode(ctx context.Context) error {
	w.run.setActivity("save forms")
	numNodes := w.run.o.Nodes
	cutNode := w.rand.IntN(2 * numNodes) // in half of the episodes, there is no such node
	if w.run.report.Episodes == 1 {
		cutNode %= numNodes // so that even the shortest run has a network split
	}
	if cutNode < numNodes {
		w.counts["network splits"]++
	}
	for i, c := range w.clients {
		c.offlineFrom, c.offlineTo = -1, -1
		if i >= numNodes || i == cutNode {
			c.offlineFrom = w.rand.IntN(roundsPerEpisode / 2)
			c.offlineTo = roundsPerEpisode - w.rand.IntN(roundsPerEpisode/2)
		}
	}
	restartRound := w.rand.IntN(roundsPerEpisode)
	for round := range roundsPerEpisode {
		if cutNode >= numNodes && round == restartRound {
			w.counts["restarts"]++
			w.run.restartNode(ctx, w.run.cluster.nodes[cutNode-numNodes], action{fault: Kill})
		}
		if err := w.playRound(ctx, round); err != nil {
			return err
		}
	}
	w.setLinks(roundsPerEpisode)
	return nil
}

func (w *formWorkload) playRound(ctx context.Context, round int) error {
	w.setLinks(round)
	for _, key := range w.keys {
		if err := w.save(ctx, key, round); err != nil {
			return err
		}
	}
	w.maybeLookAtReports(ctx, round)
	return nil
}

// setLinks begins and ends the times offline.
func (w *formWorkload) setLinks(round int) {
	for _, c := range w.clients {
		switch round {
		case c.offlineFrom:
			w.run.note("cut off %s", c.name)
			others := slices.DeleteFunc(nodeNames(w.run.o.Nodes), func(name string) bool { return name == c.name })
			c.links.Cut([]string{c.name}, others)
			c.links.Reset([]string{c.name}, others)
		case c.offlineTo:
			w.run.note("reconnect %s", c.name)
			c.links.Heal()
		}
	}
}

// save lets somebody change a document.
func (w *formWorkload) save(ctx context.Context, key string, round int) error {
	w.awaitSaveGap(ctx, key)
	f, hasLast := w.lastForm[key]
	if !hasLast || w.rand.Float64() >= sameFormChance {
		f = form{w.clients[w.rand.IntN(len(w.clients))], key, w.rand.IntN(formsPerDocument)}
		if w.rand.Float64() < reloadChance {
			delete(w.shown, f)
		}
	}
	w.lastForm[key] = f
	return w.saveForm(ctx, f, f.client.isOfflineIn(round), func(shown string, by formcheck.Author) (string, error) {
		if w.boards.Has(key) {
			return w.boards.Edit(key, shown, by, w.rand)
		}
		return w.history.Edit(key, shown, by, w.rand)
	})
}

func (w *formWorkload) awaitSaveGap(ctx context.Context, key string) {
	wait.Sleep(ctx, time.Until(w.savedAt[key].Add(minSaveGap)))
}

// saveForm opens a form unless it is open, and saves an edit of what it shows.
func (w *formWorkload) saveForm(ctx context.Context, f form, isOffline bool, edit func(string, formcheck.Author) (string, error)) (err error) {
	c, key := f.client, f.key
	by := formcheck.Author{Name: fmt.Sprintf("%s, form %d,", c.name, f.number), IsOffline: isOffline}
	if slices.Contains(w.people(), c) {
		by.Person = c.name
	}
	shown, isOpen := w.shown[f]
	if !isOpen {
		by.Name += " reads and"
		if shown, err = c.call(ctx, editcheck.Edit{Action: editcheck.Read, Key: key}); err != nil {
			return err
		}
	}
	by.Time = time.Now()
	value, err := edit(shown.Value, by)
	if err != nil {
		return fmt.Errorf("%s, key %s: %w", c.name, key, err)
	}
	answer, err := c.call(ctx, editcheck.Edit{Action: editcheck.Save, Key: key, Entry: shown.Entry, Value: value})
	if err != nil {
		return err
	}
	w.shown[f] = answer
	w.savedAt[key] = time.Now()
	if c.name == browserName {
		w.counts["saves by the browser's store in "+c.editor.Language()]++
	}
	if !w.options.Orders {
		return nil
	}
	return w.checkSavedOrder(ctx, f, value, isOffline)
}

func (w *formWorkload) fail(violations []string) {
	for _, violation := range violations {
		w.run.ledger.Fail("%s", violation)
	}
}

// call carries out an action. It must succeed even offline, because a form stays with its node or device.
func (c *formClient) call(ctx context.Context, e editcheck.Edit) (editcheck.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	e.Nodes, e.Table, e.Ack = []string{c.addr}, formcheck.Table, kv.AckLocal
	answer, err := c.editor.Edit(ctx, e)
	switch {
	case err != nil:
	case answer.Outcome != editcheck.Acknowledged:
		err = errors.New(answer.Message)
	case slices.Contains([]kv.State{kv.Failed, kv.Quarantined, kv.Disabled}, answer.State):
		err = fmt.Errorf("the key is %s", answer.State)
	default:
		return answer, nil
	}
	return answer, fmt.Errorf("%s cannot %s %s: %w", c.name, e.Action, e.Key, err)
}

// checkpoint waits until all saves are delivered, and checks every document.
func (w *formWorkload) checkpoint(ctx context.Context) error {
	w.run.setActivity("deliver all saves and check the documents")
	w.run.awaitDevices(ctx)
	if _, err := w.clients[len(w.clients)-1].call(ctx, editcheck.Edit{Action: formcheck.Sync}); err != nil {
		return err
	}
	if _, ok := w.run.awaitConvergence(ctx); !ok {
		return ctx.Err()
	}
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, key := range w.keys {
		var value string
		var err error
		if !poll(settling, func() bool {
			value, err = w.readEverywhere(ctx, key)
			return err == nil
		}) {
			return err
		}
		if !w.boards.Has(key) {
			w.fail(w.history.Check(key, value))
		} else if err := w.checkBoard(settling, key, value); err != nil {
			return err
		}
	}
	return nil
}

// readEverywhere returns the value of a key if all clients read the same.
func (w *formWorkload) readEverywhere(ctx context.Context, key string) (value string, _ error) {
	for i, c := range w.clients {
		read, err := c.call(ctx, editcheck.Edit{Action: editcheck.Read, Key: key})
		if err != nil {
			return "", err
		}
		if read.State == kv.Unavailable {
			return "", fmt.Errorf("%s shows %s as unavailable, although all saves are delivered", c.name, key)
		}
		if i > 0 && read.Value != value {
			return "", fmt.Errorf("%w: for %s, %s shows %s, and n0 %s", errDiverged, key, c.name, read.Value, value)
		}
		value = read.Value
	}
	return value, nil
}
