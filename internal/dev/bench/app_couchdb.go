package main

// CouchDB as the server of an application: a database for each team, which browsers replicate as PouchDB 9 does. Where
// a developer has a choice, it is the faster one: one shard, batches of 1,000, no checkpoints at the server, and no login.

import (
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	couchSystem = "couchdb"
	couchBatch  = 1000
	// Without a name, Erlang opens no ports of its own. Its idle threads must not spin, since the clients share their cores.
	couchVMArgs   = "+Bd -noinput +SDio 16 +sbwt none +sbwtdcpu none +sbwtdio none\n"
	couchSettings = `[couchdb]
single_node = true
database_dir = %[1]s
view_index_dir = %[1]s
[cluster]
q = 1
n = 1
[chttpd]
bind_address = %[2]s
port = %[3]s
[admins]
admin = admin
[log]
level = error
`
)

type couchApp struct {
	site  *site
	addr  string
	admin *appLink
	// revisions has the last one that write has made of each document, by team and ID.
	revisions map[[2]string]string
}

// couchDocument is a card with CouchDB's fields.
type couchDocument struct {
	card

	ID        string `json:"_id"`
	Rev       string `json:"_rev,omitempty"`
	Revisions struct {
		Start int      `json:"start"`
		IDs   []string `json:"ids"`
	} `json:"_revisions,omitzero"`
}

type couchRevision struct {
	ID  string `json:"id"`
	Rev string `json:"rev"`
}

// couchFile returns the path of a file in CouchDB's installation.
func couchFile(program, name string) (string, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		return "", fmt.Errorf("%w: install CouchDB, or name its program with -couchdb", err)
	}
	path, err = filepath.EvalSymlinks(path)
	return filepath.Join(path, "..", "..", name), err
}

// couchVersion reads the version from a file, because the program has no flag for it.
func couchVersion(program string) string {
	path, _ := couchFile(program, "releases/start_erl.data") // the trials report it
	text, _ := os.ReadFile(path)
	_, version, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	return "CouchDB " + version
}

func newCouchApp(_ context.Context, s *site) (appServer, error) {
	addr, portErr := s.ports.reserve()
	defaults, err := couchFile(s.Programs.CouchDB, "etc/default.ini")
	a := &couchApp{site: s, addr: addr, admin: newAppLink(new(atomic.Int64)), revisions: map[[2]string]string{}}
	a.admin.url = "http://admin:admin@" + addr
	host, port, _ := strings.Cut(addr, ":")
	args, settings := filepath.Join(s.dir, "vm.args"), filepath.Join(s.dir, "couch.ini")
	return a, errors.Join(portErr, err,
		os.WriteFile(args, []byte(couchVMArgs), 0o600),
		os.WriteFile(settings, fmt.Appendf(nil, couchSettings, filepath.Join(s.dir, "data"), host, port), 0o600),
		os.Setenv("COUCHDB_ARGS_FILE", args), os.Setenv("COUCHDB_INI_FILES", defaults+" "+settings))
}

func (a *couchApp) start(ctx context.Context) error {
	if err := a.site.serve(ctx, a.addr, a.site.Programs.CouchDB); err != nil {
		return err
	}
	return a.site.await(ctx, func() error { return a.admin.callJSON(ctx, http.MethodGet, "/_up", nil, nil) })
}

// callJSON is call for JSON. The request and the answer may be nil.
func (l *appLink) callJSON(ctx context.Context, method, path string, request, answer any) (err error) {
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return err
		}
	}
	body, err = l.call(ctx, method, path, http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json"}}, body)
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

func (a *couchApp) addTeam(ctx context.Context, team string) error {
	return errors.Join(a.admin.callJSON(ctx, http.MethodPut, "/"+team, nil, nil), a.admin.callJSON(ctx, http.MethodPut, "/"+team+"/_security", struct{}{}, nil))
}

func (a *couchApp) write(ctx context.Context, team string, cards []card) error {
	documents := make([]couchDocument, len(cards))
	for i, c := range cards {
		documents[i] = couchDocument{card: c, ID: c.id(), Rev: a.revisions[[2]string{team, c.id()}]}
	}
	var written []couchRevision
	err := a.admin.callJSON(ctx, http.MethodPost, "/"+team+"/_bulk_docs", map[string]any{"docs": documents}, &written)
	for _, r := range written {
		a.revisions[[2]string{team, r.ID}] = r.Rev
	}
	return err
}

func (a *couchApp) newBrowser(team string, link *appLink) (browser, error) {
	link.url = "http://" + a.addr
	return &couchBrowser{link: link, database: "/" + team + "/", since: "0", documents: map[string]couchDocument{}}, nil
}

type couchBrowser struct {
	link            *appLink
	database, since string
	documents       map[string]couchDocument
	// own has the revisions that this browser has made, and need not fetch.
	own sync.Map
}

func (b *couchBrowser) visit(ctx context.Context) error {
	defer b.link.CloseIdleConnections()
	// PouchDB asks for the server's ID, which names its checkpoint, and for the database's last sequence number.
	err := errors.Join(b.link.callJSON(ctx, http.MethodGet, "/", nil, nil), b.link.callJSON(ctx, http.MethodGet, b.database, nil, nil))
	// It lists up to ten batches ahead of the one that it fetches.
	batches := make(chan []couchRevision, 10)
	var listErr error
	go func() {
		defer close(batches)
		for isFull := true; isFull; {
			var batch []couchRevision
			batch, listErr = b.list(ctx, "normal")
			batches <- batch
			isFull = len(batch) == couchBatch
		}
	}()
	for batch := range batches {
		err = errors.Join(err, b.fetch(ctx, batch, func(d couchDocument) { b.documents[d.ID] = d }))
	}
	return errors.Join(err, listErr)
}

// list returns the next revisions that the browser lacks.
func (b *couchBrowser) list(ctx context.Context, feed string) (lacked []couchRevision, _ error) {
	var answer struct {
		LastSeq string `json:"last_seq"`
		Results []struct {
			ID      string
			Changes []couchRevision
		}
	}
	path := fmt.Sprintf("%s_changes?style=all_docs&feed=%s&limit=%d&since=%s", b.database, feed, couchBatch, url.QueryEscape(b.since))
	if feed == "longpoll" {
		path += "&heartbeat=10000"
	}
	if err := b.link.callJSON(ctx, http.MethodGet, path, nil, &answer); err != nil {
		return nil, err
	}
	b.since = answer.LastSeq
	for _, result := range answer.Results {
		for _, change := range result.Changes {
			if _, isOwn := b.own.Load(change.Rev); !isOwn {
				lacked = append(lacked, couchRevision{result.ID, change.Rev})
			}
		}
	}
	return lacked, nil
}

func (b *couchBrowser) fetch(ctx context.Context, revisions []couchRevision, take func(couchDocument)) error {
	if len(revisions) == 0 {
		return nil
	}
	var answer struct {
		Results []struct{ Docs []struct{ OK couchDocument } }
	}
	err := b.link.callJSON(ctx, http.MethodPost, b.database+"_bulk_get?revs=true&latest=true", map[string]any{"docs": revisions}, &answer)
	for _, result := range answer.Results {
		for _, d := range result.Docs {
			take(d.OK)
		}
	}
	return err
}

func (b *couchBrowser) follow(ctx context.Context, changed func(card, error)) error {
	if err := b.visit(ctx); err != nil {
		return err
	}
	go func() {
		var err error
		for err == nil {
			lacked, listErr := b.list(ctx, "longpoll")
			err = errors.Join(listErr, b.fetch(ctx, lacked, func(d couchDocument) { changed(d.card, nil) }))
		}
		changed(card{}, err)
	}()
	return nil
}

func (b *couchBrowser) save(ctx context.Context, c card) error {
	d, hash := b.documents[c.id()], fmt.Sprintf("%x", md5.Sum(fmt.Append(nil, c)))
	d.card = c
	d.Revisions.Start++
	d.Revisions.IDs = append([]string{hash}, d.Revisions.IDs...)
	d.Rev = fmt.Sprint(d.Revisions.Start, "-", hash)
	b.documents[d.ID] = d
	b.own.Store(d.Rev, true)
	return errors.Join(
		b.link.callJSON(ctx, http.MethodPost, b.database+"_revs_diff", map[string][]string{d.ID: {d.Rev}}, nil),
		b.link.callJSON(ctx, http.MethodPost, b.database+"_bulk_docs", map[string]any{"docs": []couchDocument{d}, "new_edits": false}, nil))
}

func (b *couchBrowser) cards() (all []card, _ error) {
	for _, d := range b.documents {
		all = append(all, d.card)
	}
	return all, nil
}
