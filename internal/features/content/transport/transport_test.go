package transport_test

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/transport"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// pair is two transports, "a" and "b", that echo the data of a request after a delay.
type pair struct {
	ends   map[string]*transport.Transport
	served atomic.Int64
	isDown atomic.Bool

	mu   sync.Mutex
	sent []string
}

// newPair returns a pair that loses the messages whose numbers are bits of lost.
func newPair(t *testing.T, delay time.Duration, lost uint) *pair {
	t.Helper()
	p := &pair{ends: map[string]*transport.Transport{}}
	for _, self := range []string{"a", "b"} {
		p.ends[self] = transport.New(transport.Config{
			IsConnected: func(string) bool { return !p.isDown.Load() },
			Send: func(to string, payload []byte) error {
				p.mu.Lock()
				isLost := lost>>len(p.sent)&1 == 1
				p.sent = append(p.sent, hex.EncodeToString(payload))
				p.mu.Unlock()
				if !isLost {
					p.ends[to].Receive(self, slices.Clone(payload))
				}
				return nil
			},
			Serve: func(ctx context.Context, r content.Request) content.Response {
				p.served.Add(1)
				_ = content.Goroutines{}.Sleep(ctx, delay)
				return content.Response{Answers: []bool{true}, Data: r.Data}
			},
		})
		t.Cleanup(p.ends[self].Close)
	}
	return p
}

func (p *pair) call(ctx context.Context) (content.Response, error) {
	return p.ends["a"].Call(ctx, "b", content.Request{Op: content.OpStore, Hashes: []ref.Hash{{}}, Size: ref.ChunkBytes, Data: []byte("hi")})
}

func TestTheFormatOfMessagesNeverChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, 0, 1)
		_, err := p.call(t.Context())
		require.NoError(t, err)
		request := "0000002d" + "a3010102815820" + strings.Repeat("00", 32) + "041a00100000" + "6869"
		require.Equal(t, []string{
			"0101" + "0000000000000001" + "00000000" + request,
			"0103" + "0000000000000001" + "00000000" + "00000000",
			"0104" + "0000000000000001" + "00000000" + "00000000",
			"0101" + "0000000000000001" + "00000001" + request,
			"0102" + "0000000000000001" + "00000000" + "00000004" + "a10481f5" + "6869",
		}, p.sent)
	})
}

func TestACallSurvivesAnyLossOfItsFirstMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for lost := range uint(128) {
			out, err := newPair(t, 0, lost).call(t.Context())
			require.NoError(t, err)
			require.Equal(t, "hi", string(out.Data))
		}
	})
}

func TestASlowMemberGetsFourChunksAtATimeAndEachOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, errs := newPair(t, 5*time.Second, 0), make(chan error)
		for range 10 {
			go func() {
				_, err := p.call(t.Context())
				errs <- err
			}()
		}
		synctest.Wait()
		require.EqualValues(t, 4, p.served.Load())
		for range 10 {
			require.NoError(t, <-errs)
		}
		require.EqualValues(t, 10, p.served.Load())
	})
}

func TestACallEndsIfTheMemberIsSilentOrDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, time.Hour, 0)
		_, err := p.call(t.Context())
		require.ErrorContains(t, err, "did not answer in time")
		p.isDown.Store(true)
		_, err = p.call(t.Context())
		require.ErrorIs(t, err, content.ErrDown)
	})
}

func FuzzReceive(f *testing.F) {
	f.Add([]byte("\x01\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\xff\xff\xff\xff"))
	f.Add([]byte("\x01\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x03\xa1\x04\x20"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		p := newPair(t, 0, 0)
		p.ends["a"].Receive("b", payload)
		_, err := p.call(t.Context())
		require.NoError(t, err)
	})
}
