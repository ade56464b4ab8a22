package publisher

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// catchUps runs the background work of one connection: first its preparation, and then one catch-up
// at a time. The connection's goroutine owns it, and receives from chunks and results.
type catchUps struct {
	publisher *Publisher
	// position is that of the replica's strong tables when it connected.
	position feed.Position
	chunks   chan chunk
	results  chan error
	// sendsPatches is set if the replica has asked for patches.
	sendsPatches bool
	device       *device // nil for any other replica

	queue []*subscription
	// peers is for the preparation and the next announcements.
	peers *peerCatchUp
	// cancel is set while work is running. running is its table, or nil for the preparation.
	cancel  context.CancelFunc
	running *subscription
}

func newCatchUps(p *Publisher, req feed.Request) catchUps {
	return catchUps{
		publisher: p, position: req.Strong, sendsPatches: req.ReadsPatches,
		chunks: make(chan chunk), results: make(chan error, 1), peers: &peerCatchUp{},
	}
}

// prepare starts to bring the core up to the replica's copies, so that it does not announce as absent
// a table that it merely lacks so far.
func (q *catchUps) prepare(ctx context.Context, tables *subscriptions) {
	var copies []feed.Copy
	for name, c := range tables.copies {
		if tables.maySee(feed.Table{Name: name}) {
			copies = append(copies, c)
		}
	}
	source, peers, position := q.publisher.cfg.Source, q.peers, q.position
	q.start(ctx, func(ctx context.Context) error { return awaitCopies(ctx, source, peers, copies, position) })
}

// enqueue schedules the catch-ups of the tables that the sections begin.
func (q *catchUps) enqueue(sections []feed.Section, tables *subscriptions) {
	q.queue = slices.DeleteFunc(q.queue, func(sub *subscription) bool { return !tables.isCurrent(sub) })
	for _, s := range sections {
		if s.Kind == feed.Begin {
			tables.active[s.Table].peers = q.peers
			q.queue = append(q.queue, tables.active[s.Table])
		}
	}
	q.peers = &peerCatchUp{}
}

// advance cancels a catch-up that is no longer needed, or starts the next.
func (q *catchUps) advance(ctx context.Context, tables *subscriptions) {
	if q.running != nil && !tables.isCurrent(q.running) {
		q.cancel()
	}
	if q.cancel != nil || len(q.queue) == 0 {
		return
	}
	sub := q.queue[0]
	q.running, q.queue = sub, q.queue[1:]
	job := &catchUp{
		publisher: q.publisher, table: sub.table, peers: sub.peers, position: q.position, chunks: q.chunks,
		sendsPatches: q.sendsPatches, device: q.device, turn: q.publisher.turn,
	}
	if c, ok := tables.copies[sub.table.Name]; ok && (identity{c.Table, c.ID, c.Token == ""}) == identityOf(sub.table) {
		job.copy = &c
	}
	q.start(ctx, job.run)
}

// isIdle reports whether no work is running or waiting.
func (q *catchUps) isIdle() bool { return q.cancel == nil && len(q.queue) == 0 }

func (q *catchUps) start(ctx context.Context, work func(context.Context) error) {
	ctx, q.cancel = context.WithCancel(ctx)
	go func() { q.results <- work(ctx) }()
}

// finish must follow the receipt of a result. It returns the table, or nil after the preparation.
func (q *catchUps) finish() *subscription {
	sub := q.running
	q.cancel()
	q.cancel, q.running = nil, nil
	return sub
}

// stop cancels the running work, and waits for it.
func (q *catchUps) stop() {
	if q.cancel != nil {
		q.cancel()
		<-q.results //nolint:errcheck // nobody needs the result of cancelled work
	}
}
