package member

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// stallingPort queues what it sends, behind that of the other ports with the same queue.
type stallingPort struct {
	hubPort

	queue chan<- func()
}

func (p stallingPort) Send(to string, lane int, payload []byte) error {
	payload = bytes.Clone(payload)
	p.queue <- func() { _ = p.hubPort.Send(to, lane, payload) }
	return nil
}

func (p stallingPort) Broadcast(lane int, payload []byte) error {
	p.queue <- func() { _ = p.hubPort.Broadcast(lane, payload) }
	return nil
}

// stall delays everything that a slot sends during an interval until the end of that interval.
func (h *hub) stall(t *testing.T, s *Slot, after, length time.Duration) {
	t.Helper()
	queue := make(chan func(), 1<<12)
	time.AfterFunc(after, func() { queue <- func() { <-time.After(length) } })
	go func() {
		for {
			select {
			case send := <-queue:
				send()
			case <-t.Context().Done():
				return
			}
		}
	}()
	s.Attach(stallingPort{hubPort{&h.frames, s.cfg.Name}, queue}, stallingPort{hubPort{&h.hellos, s.cfg.Name}, queue})
}

func TestNodeThatLeavesKeepsNoSeatWheneverItsLinkStalls(t *testing.T) {
	t.Parallel()
	const leaveAfter = 2 * taskInterval
	for role, voters := range map[string][]string{"learner": {"a"}, "voter": {"a", "b"}} {
		for after := time.Duration(0); after < 3*time.Second; after += 130 * time.Millisecond {
			t.Run(fmt.Sprint(role, " ", after), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var h hub
					a, b := h.start(t, "a"), h.start(t, "b")
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					bootstrapBank(t, b, "a", "b")
					// A periodic hello from before the bootstrap can be the last one that a has heard, until the next one.
					<-time.After(taskInterval)
					synctest.Wait()
					require.NoError(t, a.Member().SetVoters(ctx, voters))
					h.stall(t, b, after, 2*presenceTimeout)
					<-time.After(leaveAfter)

					require.NoError(t, b.Leave(ctx))
					require.NoError(t, b.Close())
					<-time.After(5 * time.Second)
					left, err := a.Member().Voters(ctx)
					require.NoError(t, err)
					require.Len(t, left.Seats, 1)
				})
			})
		}
	}
}
