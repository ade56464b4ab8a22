package systemtest_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// These tests count the calls of the handler while end users type in one document, each on a line of their own.

const maxMergesPerWrite = 3

// typingRoom has the nodes, and a table of documents with prose.
type typingRoom struct {
	*sharedDocs

	nodes []*kvnode.Node
	// numDevices counts the devices, each of which has its own ID.
	numDevices byte
}

func openTypingRoom(t *testing.T, names ...string) *typingRoom {
	t.Helper()
	app, room := newSharingApp(t, ""), &typingRoom{}
	first := open(t, app.config(names[0]))
	app.createTables(first)
	options := kv.TableOptions{Documents: true, History: "30d", Ack: kv.AckAll, HandlerConfig: new(`{"/note":"prose"}`)}
	must(first.CreateTable(testContext(t), "photos", options))
	room.sharedDocs, room.nodes = app.shareDocs(first, first), []*kvnode.Node{first}
	for _, name := range names[1:] {
		cfg := app.config(name)
		cfg.Join = []string{first.RouteAddr()}
		room.nodes = append(room.nodes, open(t, cfg))
	}
	awaitConverged(t, room.nodes...)
	return room
}

// noteOf returns a document of about 5 kB in which each typist has typed some letters.
func noteOf(numTypists int, numTyped func(typist int) int) string {
	var note strings.Builder
	for i := range numTypists {
		fmt.Fprintf(&note, `Typist %d: %s.\n`, i, strings.Repeat("abcdefghij", 100)[:numTyped(i)])
	}
	for i := range 120 {
		fmt.Fprintf(&note, `Item %d was discussed, and is agreed.\n`, i)
	}
	return `{"note":"` + note.String() + `"}`
}

// typist is a device or, without an ID, a client that saves.
type typist struct {
	room     *typingRoom
	client   *rest.Client
	device   push.DeviceID
	line     int
	numTyped int
	seen     kv.Entry
}

func (r *typingRoom) seat(numTypists int, areDevices bool) (key string, typists []*typist) {
	key = r.create(fmt.Sprint(numTypists, areDevices, r.numDevices), noteOf(numTypists, func(int) int { return 0 }))
	for i := range numTypists {
		p := &typist{room: r, client: r.as([]string{"anna", "ben", "eve"}[i/3%3], r.nodes[i%len(r.nodes)]), line: i}
		if r.numDevices++; areDevices {
			p.device = push.DeviceID{2, r.numDevices}
		}
		p.seen = must(p.client.Get(testContext(r.t), "photos", key))
		typists = append(typists, p)
	}
	return key, typists
}

// typeLetter adds a letter to what the typist has last read, and reads again.
func (p *typist) typeLetter() {
	ctx, label := testContext(p.room.t), fmt.Sprintf("Typist %d: ", p.line)
	at := bytes.Index(p.seen.Value, []byte(label)) + len(label) + p.numTyped
	value := fmt.Appendf(nil, "%s%c%s", p.seen.Value[:at], 'a'+p.numTyped%10, p.seen.Value[at:])
	p.numTyped++
	if p.device == (push.DeviceID{}) {
		must(p.client.Save(ctx, "photos", p.seen, value))
	} else {
		p.deliver(push.Write{
			Device: p.device, Number: uint64(p.numTyped), Mark: uint64(p.numTyped), Table: "photos", TableID: p.room.tableID,
			Key: p.seen.Key, Context: p.seen.Context, Base: p.seen.Value, Value: value, EditTime: time.Now().Add(-time.Second),
		})
	}
	p.seen = must(p.client.Get(ctx, "photos", p.seen.Key))
}

// deliver repeats a write that is put off, as a device does.
func (p *typist) deliver(w push.Write) {
	ctx, answer := testContext(p.room.t), push.Answer{Outcome: push.Later}
	for answer.Outcome == push.Later {
		answer = must(push.Via(p.client).Send(ctx, push.Request{Writes: []push.Write{w}}))[0]
	}
	if answer.Outcome != push.Delivered {
		p.room.t.Errorf("the write is refused: %s", answer.Message)
	}
}

// mergesPerWrite returns the most calls that one node has made for each of some writes.
func (r *typingRoom) mergesPerWrite(numWrites int, write func()) (most float64) {
	var before []int64
	for _, n := range r.nodes {
		before = append(before, nodetest.NumMerges(n))
	}
	write()
	for i, n := range r.nodes {
		most = max(most, float64(nodetest.NumMerges(n)-before[i])/float64(numWrites))
	}
	return most
}

// typeInTurns lets each write miss the last one of all other typists. It checks every read, at every node.
func (r *typingRoom) typeInTurns(numTypists int, areDevices bool) {
	key, typists := r.seat(numTypists, areDevices)
	numWrites := testsize.Pick(60, 120)
	merges := r.mergesPerWrite(numWrites, func() {
		for i := range numWrites {
			typists[i%numTypists].typeLetter()
			want := noteOf(numTypists, func(typist int) int { return typists[typist].numTyped })
			for _, n := range r.nodes {
				shown := must(n.Get(testContext(r.t), "photos", key))
				require.Equal(r.t, want, string(shown.Value))
				require.Zero(r.t, shown.NumOverlaps)
			}
		}
	})
	r.t.Logf("%d nodes, %d typists, devices %t: %.2f merges for each write", len(r.nodes), numTypists, areDevices, merges)
	if merges > maxMergesPerWrite {
		r.t.Errorf("that is more than %d", maxMergesPerWrite)
	}
}

func TestTypingTakesFewMerges(t *testing.T) {
	t.Parallel()
	room := openTypingRoom(t, "a")
	for _, numTypists := range []int{2, 10, 30} {
		room.typeInTurns(numTypists, true)
		room.typeInTurns(numTypists, false)
	}
}

func TestTypingTakesFewMergesAtEachOfThreeNodes(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	room := openTypingRoom(t, "a", "b", "c")
	for _, numTypists := range []int{2, 10, 30} {
		room.typeInTurns(numTypists, true)
		room.typeInTurns(numTypists, false)
	}
}

// The number of merges depends on the scheduler here, so it is only logged.
func TestNoLetterIsLostWhenAllTypeAtOnce(t *testing.T) {
	t.Parallel()
	const numTypists = 30
	room, numLetters := openTypingRoom(t, testsize.Pick([]string{"a"}, []string{"a", "b", "c"})...), testsize.Pick(3, 6)
	for _, areDevices := range []bool{true, false} {
		key, typists := room.seat(numTypists, areDevices)
		merges := room.mergesPerWrite(numTypists*numLetters, func() {
			var typing sync.WaitGroup
			for _, p := range typists {
				typing.Go(func() {
					for range numLetters {
						p.typeLetter()
					}
				})
			}
			typing.Wait()
		})
		t.Logf("%d nodes, devices %t: %.2f merges for each write", len(room.nodes), areDevices, merges)
		require.Equal(t, noteOf(numTypists, func(int) int { return numLetters }), string(room.get(key).Value))
	}
}
