package queue_test

import (
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

func TestWriteThatKeepsFailingIsBlockedUntilItIsDelivered(t *testing.T) {
	for name, fail := range map[string]func(*device) queue.Changes{
		"postponed": func(d *device) queue.Changes {
			return d.Answer(d.now, d.next(), []push.Answer{{Outcome: push.Later, Message: "disk full"}})
		},
		"unanswered": func(d *device) queue.Changes { return d.Failed(d.now, d.next(), "disk full") },
	} {
		for pause, want := range map[time.Duration]int{time.Second: 181, day: 12} {
			d := newDevice(t)
			d.Queue, _ = queue.Open(queue.Config{StallAfter: 3 * time.Minute}, nil, d.now) // an empty queue is valid
			d.mustWrite(edit("tea", "7"))
			var blockedAt []int
			for attempt := 1; attempt < 200; attempt++ {
				if d.MakeAllDue(); len(fail(d).Blocked) > 0 {
					blockedAt = append(blockedAt, attempt)
				}
				d.pass(pause)
			}
			equal(t, name+": the attempts that have blocked it", blockedAt, []int{want})
			w := d.List(d.now)[0]
			equal(t, name, []any{w.Reason, w.Message}, []any{kv.BlockReason("stalled"), "disk full"})
			d.pass(time.Minute)
			d.Answer(d.now, d.next(), []push.Answer{delivered("dot")})
			equal(t, name+": the writes that are left", d.Summary(d.now).Writes, 0)
		}
	}
}

func TestRefusedLoginNeverBlocksAWrite(t *testing.T) {
	d := newDevice(t)
	d.Queue, _ = queue.Open(queue.Config{StallAfter: 3 * time.Minute}, nil, d.now) // an empty queue is valid
	d.mustWrite(edit("tea", "7"))
	for range 200 {
		d.Failed(d.now, d.next(), "connection reset") // alone, these would block it
		d.Deferred("the token has expired")
		d.pass(day)
	}
	equal(t, "the blocked writes", d.Summary(d.now).Blocked, 0)
	equal(t, "the message", d.List(d.now)[0].Message, "the token has expired")
}
