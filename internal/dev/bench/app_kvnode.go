package main

// kvnode as the server of an application: one table of documents, a prefix for each team, and end users with tokens.

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// appIssuer is appended to the users file. The benchmark's user is busier than the default limits allow a person to be.
const appIssuer = `
issuers:
- {name: app, issuer: 'urn:app', audience: kvnode, keys: %q, write: ['bench:user/{sub}/', 'bench:team/{teams}/'], limits: {requests_per_second: 1000, cpu_percent: 1000}}
`

// maxOfferedRows is the size up to which a browser sends the sums of its copy with its request.
const maxOfferedRows = 16 << 10

type kvnodeApp struct {
	site               *site
	addr, route, users string
	key                *devkey.Key
	admin              *rest.Client
	numBrowsers        int
}

func newKVNodeApp(ctx context.Context, s *site) (_ appServer, err error) {
	a := &kvnodeApp{site: s, users: filepath.Join(s.dir, "users.yaml")}
	if a.addr, a.route, err = s.ports.reservePair(); err != nil {
		return nil, err
	}
	if a.key, err = devkey.New(); err != nil {
		return nil, err
	}
	token, err := command(ctx, s.Programs.KVNode, "user", "add", "root", "--admin", "*", "--token", "--users", a.users).Output()
	if err != nil {
		return nil, fmt.Errorf("add the administrator: %w", err)
	}
	users, usersErr := os.ReadFile(a.users)
	keys, keysErr := a.key.KeySet()
	keysFile := filepath.Join(s.dir, "keys.json")
	a.admin, err = rest.NewClientWith(rest.ClientConfig{Addrs: []string{a.addr}, Token: strings.TrimSpace(string(token))})
	return a, errors.Join(err, usersErr, keysErr, os.WriteFile(keysFile, keys, 0o600), os.WriteFile(a.users, fmt.Appendf(users, appIssuer, keysFile), 0o600))
}

func (a *kvnodeApp) start(ctx context.Context) error {
	err := a.site.serve(ctx, a.addr, a.site.Programs.KVNode, "start", "--name", "a", "--http", a.addr, "--route", a.route,
		"--data", filepath.Join(a.site.dir, "data"), "--users", a.users, "--ready-wait", "1ms")
	if err != nil {
		return err
	}
	link := &appLink{Client: http.DefaultClient, url: "http://" + a.addr}
	return a.site.await(ctx, func() error {
		_, err := link.call(ctx, http.MethodGet, "/readyz", nil, nil)
		return err
	})
}

func (a *kvnodeApp) addTeam(ctx context.Context, _ string) error {
	_, err := a.admin.CreateTable(ctx, table, kv.TableOptions{Documents: true, IfNotExists: true})
	return err
}

func (c card) inTable(team string) kv.KV {
	value, _ := json.Marshal(c) // it has only numbers and text
	return kv.KV{Key: "team/" + team + "/" + c.id(), Value: value}
}

func (a *kvnodeApp) write(ctx context.Context, team string, cards []card) error {
	batch := make([]kv.KV, len(cards))
	for i, c := range cards {
		batch[i] = c.inTable(team)
	}
	_, err := a.admin.Put(ctx, table, batch)
	return err
}

func (a *kvnodeApp) newBrowser(team string, link *appLink) (browser, error) {
	a.numBrowsers++
	token, err := a.key.Sign(devkey.Claims{
		Issuer: "urn:app", Audience: "kvnode", Subject: fmt.Sprint("user", a.numBrowsers), Expires: time.Now().Add(time.Hour),
		More: map[string]any{"teams": []string{team}},
	})
	link.url = "http://" + a.addr
	link.header.Set("Authorization", "Bearer "+token)
	link.header.Set("Content-Type", "application/octet-stream")
	b := &kvnodeBrowser{link: link, team: team, rows: map[string]copiedRow{}}
	_, _ = rand.Read(b.device[:]) // it never fails
	return b, err
}

// kvnodeBrowser speaks the protocol of devices. No key is ever deleted, so it need not empty a bucket.
type kvnodeBrowser struct {
	link   *appLink
	team   string
	device push.DeviceID
	// copies describes the rows, once there are any.
	copies []feed.Copy
	rows   map[string]copiedRow
	// hashes has what a comparison needs of each row, so that the time of a return is not that of walking a map.
	hashes []rowHash
	feedID string
}

type copiedRow struct {
	value   []byte
	context string
	// index is its place in hashes.
	index int
}

type rowHash struct {
	// bucket is one of feed.MaxBuckets.
	bucket int
	hash   uint64
}

// syncState decides when a browser sends a sync after that of its request: when it is asked for sums, and after the section
// Synced if none is outstanding.
type syncState struct {
	sent, answered uint64
	isDue          bool
	sums           *feed.Sums
	isSynced       bool
}

func (b *kvnodeBrowser) open(ctx context.Context) (io.ReadCloser, error) {
	request := feed.Request{IsDevice: true, Tables: feed.Selection{table}, Copies: b.copies}
	request.Opening = &feed.Opening{Report: feed.Report{Pending: &kv.PendingSummary{}}}
	if len(b.hashes) <= maxOfferedRows {
		request.Opening.Sums = map[string][]uint64{table: b.sums(feed.BucketsFor(len(b.hashes)))}
	}
	header := http.Header{"Replica-Ancestors": {"true"}, "Replica-Fetches": {"true"}, "Replica-Patches": {"true"}, "Replica-Differences": {"true"}}
	return b.link.open(ctx, http.MethodPost, "/v1/feed", header, request.Encode())
}

func (b *kvnodeBrowser) sums(buckets int) []uint64 {
	sums := make([]uint64, buckets)
	for _, r := range b.hashes {
		sums[r.bucket*buckets/feed.MaxBuckets] += r.hash
	}
	return sums
}

func (b *kvnodeBrowser) visit(ctx context.Context) error {
	defer b.link.CloseIdleConnections()
	blocks, err := b.open(ctx)
	if err != nil {
		return err
	}
	return errors.Join(b.catchUp(ctx, feed.NewDecoder(feed.Decompress(blocks))), blocks.Close())
}

func nextFrame(frames *feed.Decoder) (feed.Frame, error) {
	f, err := frames.Next()
	if f.Refusal != nil {
		return f, f.Refusal
	}
	return f, err
}

// catchUp reads frames until a browser would publish its copy.
func (b *kvnodeBrowser) catchUp(ctx context.Context, frames *feed.Decoder) error {
	f, err := nextFrame(frames)
	b.feedID = f.Feed
	for s := (syncState{sent: feed.OpeningSync}); err == nil; f, err = nextFrame(frames) {
		for i := range f.Sections {
			b.apply(&f.Sections[i], &s)
		}
		s.answered = max(s.answered, f.Answered)
		switch {
		case s.answered < s.sent:
		case s.isDue:
			s.sent++
			sync := feed.Sync{ID: s.sent, IsUrgent: true, Sums: s.sums, Report: feed.Report{Pending: &kv.PendingSummary{}}}
			s.isDue, s.sums = false, nil
			if _, err := b.link.call(ctx, http.MethodPost, "/v1/feed/"+b.feedID+"/sync", nil, sync.Encode()); err != nil {
				return err
			}
		case s.isSynced:
			return nil
		}
	}
	return err
}

func (b *kvnodeBrowser) apply(section *feed.Section, s *syncState) {
	switch section.Kind { //nolint:exhaustive // the others only have entries
	case feed.Begin:
		b.copies = []feed.Copy{{Table: table, ID: section.ID, Token: section.Token, MustCompare: true}}
	case feed.Compare:
		if section.Comparison != feed.OfferedComparison {
			s.isDue = true
			s.sums = &feed.Sums{Table: table, Comparison: section.Comparison, Buckets: b.sums(section.Buckets)}
		}
	case feed.Synced:
		s.isSynced = true
		s.isDue = s.answered == s.sent
	}
	for i := range section.Entries {
		b.store(&section.Entries[i])
	}
}

func (b *kvnodeBrowser) store(e *kv.Entry) {
	r, exists := b.rows[e.Key]
	if !exists {
		r.index = len(b.hashes)
		b.hashes = append(b.hashes, rowHash{bucket: feed.BucketOf(e.Key, feed.MaxBuckets)})
	}
	b.rows[e.Key] = copiedRow{value: e.Value, context: e.Context, index: r.index}
	b.hashes[r.index].hash = feed.HashOf(e)
}

func (b *kvnodeBrowser) follow(ctx context.Context, changed func(card, error)) error {
	blocks, err := b.open(ctx)
	if err != nil {
		return err
	}
	frames := feed.NewDecoder(feed.Decompress(blocks))
	if err := b.catchUp(ctx, frames); err != nil {
		return errors.Join(err, blocks.Close())
	}
	values := map[string][]byte{}
	for key, r := range b.rows {
		values[key] = r.value
	}
	go func() { changed(card{}, errors.Join(readChanges(frames, values, changed), blocks.Close())) }()
	return nil
}

// readChanges passes on the entries of a feed until it fails. values has the sources of its patches.
func readChanges(frames *feed.Decoder, values map[string][]byte, changed func(card, error)) error {
	for {
		f, err := nextFrame(frames)
		if err != nil {
			return err
		}
		for _, section := range f.Sections {
			for i := range section.Entries {
				changed(decodeChange(&section, i, values))
			}
		}
	}
}

func decodeChange(section *feed.Section, i int, values map[string][]byte) (c card, err error) {
	e := section.Entries[i]
	if patched, ok := section.Patched[i]; ok {
		e, err = patched.Expand(e, values[e.Key])
	}
	values[e.Key] = e.Value
	err = errors.Join(err, json.Unmarshal(e.Value, &c))
	return c, err
}

func (b *kvnodeBrowser) save(ctx context.Context, c card) error {
	edit, now := c.inTable(b.team), time.Now()
	base, number := b.rows[edit.Key], uint64(now.UnixMicro())
	request := push.Request{Writes: []push.Write{{
		Device: b.device, Number: number, Mark: number, Table: table, TableID: b.copies[0].ID, Key: edit.Key,
		Value: edit.Value, Base: base.value, Context: base.context, EditTime: now, SendTime: now.UnixMilli(),
	}}}
	header := http.Header{"Replica-Feed": {b.feedID}, "Replica-Confirm": {"true"}, push.KeepExpiryHeader: {"1"}}
	body, err := b.link.call(ctx, http.MethodPost, "/v1/push", header, request.Encode())
	if err != nil {
		return err
	}
	answers, err := push.DecodeAnswers(body)
	if len(answers) != 1 || answers[0].Outcome != push.Delivered {
		return errors.Join(err, fmt.Errorf("the answers to a push are %+v", answers))
	}
	b.rows[edit.Key] = copiedRow{value: edit.Value, context: answers[0].Context, index: base.index}
	return nil
}

func (b *kvnodeBrowser) cards() (all []card, err error) {
	for _, r := range b.rows {
		var c card
		err = errors.Join(err, json.Unmarshal(r.value, &c))
		all = append(all, c)
	}
	return all, err
}
