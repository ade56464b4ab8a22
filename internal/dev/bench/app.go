package main

// The rows of an application whose browsers each keep a copy of their team's documents, on one server. The clients
// send the requests that kvnode/offline and PouchDB would, but keep their copies in memory.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

const (
	appPrefix  = "app-"
	appSection = "An application on one server"
	// cardBytes is the usual size of a document.
	cardBytes = 400
)

// appServer is the server of an application. Each team has its own documents.
type appServer interface {
	// start returns once it serves the data in the site's folder.
	start(ctx context.Context) error
	// addTeam creates a team, and write stores some of its documents as an administrator.
	addTeam(ctx context.Context, team string) error
	write(ctx context.Context, team string, cards []card) error
	// newBrowser returns the browser of a new member of a team. Its copy is empty.
	newBrowser(team string, link *appLink) (browser, error)
}

// browser is a client with a copy.
type browser interface {
	// visit brings the copy up to date, as after a long absence, and disconnects.
	visit(ctx context.Context) error
	// follow is like visit, but stays connected until ctx ends. It then passes on each change, or an error, and leaves the
	// copy alone.
	follow(ctx context.Context, changed func(card, error)) error
	// save returns once the server has synced an edit to its disk. The browser must be following.
	save(ctx context.Context, c card) error
	// cards returns the copy, in any order.
	cards() ([]card, error)
}

// card is a document.
type card struct {
	Number int    `json:"number"`
	Edits  int    `json:"edits"`
	Text   string `json:"text"`
}

func (c card) id() string { return fmt.Sprintf("card%06d", c.Number) }

func newCards(n, size int) []card {
	const otherBytes = len(`{"number":1234,"edits":0,"text":""}`)
	cards, random := make([]card, n), rand.New(rand.NewPCG(1, 2))
	for i := range cards {
		text := ""
		for len(text) < size {
			text += randomText(random)
		}
		cards[i] = card{Number: i, Text: text[:size-otherBytes]}
	}
	return cards
}

// appWork describes a row.
type appWork struct {
	teams, documents, size int
	// changes is the number of documents that are edited before each return.
	changes int
	// watchers follow the first team, whose documents are edited, and strangers the last.
	watchers, strangers int
}

// application is the state that the rounds of a row share.
type application struct {
	appWork

	site   *site
	server appServer
	// cards is what the first team must have, and user is one of its members.
	cards    []card
	user     browser
	numEdits int
	// traffic counts the bytes of all browsers.
	traffic  atomic.Int64
	arrivals chan arrival
}

// arrival is a change that a watcher has got.
type arrival struct {
	card card
	err  error
}

func appTrials(o options) []trial {
	large := appWork{teams: 1, documents: o.keys(10_000), size: cardBytes}
	changed := appWork{teams: 1, documents: large.documents, size: cardBytes, changes: o.keys(10)}
	several := appWork{teams: 5, documents: large.documents, size: cardBytes}
	small := appWork{teams: 2, documents: 20, size: cardBytes}
	crowded, watched := small, small
	crowded.strangers, watched.watchers = o.keys(1000), o.keys(1000)
	larger := watched
	larger.size = 2000
	both, browsers := []string{diskSystem, couchSystem}, counted(watched.watchers, "browser")
	return slices.Concat(
		large.row("first load of "+counted(large.documents, "document"), (*application).load).on("app-load", both...),
		large.row("return to them, without changes", (*application).comeBack).on("app-return", both...),
		changed.row("return after "+counted(changed.changes, "change"), (*application).comeBack).on("app-return-changed", both...),
		small.row("save", (*application).save).on("app-save", both...),
		crowded.row("save beside "+browsers+" of another team", (*application).save).on("app-save-crowded", diskSystem),
		watched.row("save until "+browsers+" have it", (*application).fanOut).on("app-fan-out", both...),
		larger.row("the same with a document of 2 kB", (*application).fanOut).on("app-fan-out-2k", diskSystem),
		several.row("restart with "+counted(several.teams*several.documents, "document"), (*application).restart).on("app-restart", both...),
	)
}

func (w appWork) row(title string, measure func(*application, context.Context) (figures, error)) row {
	var a *application // a worker has only one trial
	return row{section: appSection, title: title, keepsCluster: true, measure: func(ctx context.Context, s *site) (figures, error) {
		if s.round == 0 {
			a = &application{appWork: w, site: s, cards: newCards(w.documents, w.size), arrivals: make(chan arrival, w.watchers)}
			if err := a.prepare(ctx); err != nil {
				return nil, err
			}
		}
		return measure(a, ctx)
	}}
}

func teamName(i int) string { return fmt.Sprint("team", i) }

// prepare starts and fills the server, and gives the user a copy.
func (a *application) prepare(ctx context.Context) (err error) {
	newServer := newKVNodeApp
	if a.site.System == couchSystem {
		newServer = newCouchApp
	}
	if a.server, err = newServer(ctx, a.site); err != nil {
		return err
	}
	err = a.server.start(ctx)
	for i := 0; i < a.teams && err == nil; i++ {
		err = a.server.addTeam(ctx, teamName(i))
		for batch := range slices.Chunk(a.cards, 1000) {
			err = errors.Join(err, a.server.write(ctx, teamName(i), batch))
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(a.visitAsNewUser(ctx), a.site.awaitQuiet(ctx))
}

func (a *application) visitAsNewUser(ctx context.Context) (err error) {
	if a.user, err = a.server.newBrowser(teamName(0), newAppLink(&a.traffic)); err != nil {
		return err
	}
	return a.user.visit(ctx)
}

// check compares the user's copy with what has been written.
func (a *application) check() error {
	got, err := a.user.cards()
	slices.SortFunc(got, func(x, y card) int { return x.Number - y.Number })
	if err == nil && !slices.Equal(got, a.cards) {
		return wrongResultf("the copy's %d documents differ from the %d that were written", len(got), len(a.cards))
	}
	return err
}

// nextEdit changes one document after another.
func (a *application) nextEdit() card {
	c := &a.cards[a.numEdits%len(a.cards)]
	a.numEdits++
	c.Edits++
	return *c
}

func (a *application) load(ctx context.Context) (figures, error) {
	m := appMeter{application: a}
	m.time(ctx, a.visitAsNewUser)
	return m.figures(), errors.Join(m.err, a.check())
}

func (a *application) comeBack(ctx context.Context) (figures, error) {
	const visits = 15
	m := appMeter{application: a}
	for range visits {
		for range a.changes {
			if err := a.server.write(ctx, teamName(0), []card{a.nextEdit()}); err != nil {
				return nil, err
			}
		}
		m.time(ctx, a.user.visit)
	}
	return m.figures(), errors.Join(m.err, a.check())
}

// connect lets the user and all others follow, for as long as the worker lives.
func (a *application) connect(ctx context.Context) error {
	if a.site.round > 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	for i := range a.watchers + a.strangers {
		team := teamName(0)
		if i >= a.watchers {
			team = teamName(a.teams - 1)
		}
		b, err := a.server.newBrowser(team, newAppLink(&a.traffic))
		if err == nil {
			err = b.follow(ctx, func(c card, err error) { a.arrivals <- arrival{c, err} })
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(a.user.follow(ctx, func(card, error) {}), a.site.awaitQuiet(ctx))
}

func (a *application) save(ctx context.Context) (figures, error) {
	const saves = 1000 // the log grows in steps of 128 KiB, which would dominate the bytes of a few
	m := appMeter{application: a, err: a.connect(ctx)}
	before, beforeErr := bytesToStorage(a.site.pids())
	for range saves {
		m.time(ctx, a.saveAndAwait)
	}
	pauseErr := pause(ctx, storageDelay)
	after, afterErr := bytesToStorage(a.site.pids())
	f := m.figures()
	f[diskBytes] = (after - before) / saves
	return f, errors.Join(m.err, beforeErr, pauseErr, afterErr, a.checkSaved(ctx))
}

// checkSaved checks what another member gets, and that the strangers are still following and have got nothing.
func (a *application) checkSaved(ctx context.Context) error {
	select {
	case got := <-a.arrivals:
		return wrongResultf("a browser of another team got %+v", got)
	default:
	}
	writer := a.user
	defer func() { a.user = writer }()
	if err := a.visitAsNewUser(ctx); err != nil {
		return err
	}
	return a.check()
}

func (a *application) fanOut(ctx context.Context) (_ figures, err error) {
	const saves = 3
	m := appMeter{application: a, err: a.connect(ctx)}
	for range saves {
		m.time(ctx, a.saveAndAwait)
		m.err = cmp.Or(m.err, pause(ctx, time.Second)) // so that all browsers are polling again
	}
	f := m.figures()
	f[serverResident], err = a.site.servers[0].resident()
	return f, errors.Join(m.err, err)
}

// saveAndAwait saves an edit, and waits until all watchers have it.
func (a *application) saveAndAwait(ctx context.Context) error {
	want := a.nextEdit()
	err := a.user.save(ctx, want)
	for i := 0; i < a.watchers && err == nil; i++ {
		select {
		case got := <-a.arrivals:
			if err = got.err; err == nil && got.card != want {
				return wrongResultf("a browser got %+v instead of %+v", got.card, want)
			}
		case <-ctx.Done():
			return fmt.Errorf("%d of %d browsers have the edit: %w", i, a.watchers, ctx.Err())
		}
	}
	return err
}

// restart kills the server, and times its start and the user's return.
func (a *application) restart(ctx context.Context) (figures, error) {
	a.site.servers[0].kill()
	a.site.servers = nil
	began := time.Now()
	if err := a.server.start(ctx); err != nil {
		return nil, err
	}
	started := time.Since(began)
	m := appMeter{application: a, err: a.site.awaitQuiet(ctx)}
	m.time(ctx, a.user.visit)
	bytes, err := a.site.servers[0].resident()
	f := figures{elapsed: micros(started) / 1000, firstReturn: m.figures()[elapsed], serverResident: bytes}
	return f, errors.Join(m.err, err, a.check())
}
