package parts_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/kv"
)

func newStore(t *testing.T, maxBytes int64) *parts.Store {
	t.Helper()
	s := parts.NewStore(parts.Limits{MaxBytes: func() int64 { return maxBytes }, EvictAfter: time.Minute, Lifetime: time.Hour})
	t.Cleanup(s.Clear)
	return s
}

func TestAnUploadPassesALinkThatCutsConnections(t *testing.T) {
	data := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // it never fails
	for name, link := range map[string]struct {
		limit, maxSent int
		// isBuffered is true for a proxy that passes on only whole requests.
		isBuffered bool
	}{
		"direct": {10_000, len(data), false}, "buffered": {100_000, 2 * len(data), true}, "buffered and short": {10_000, 3 * len(data), true},
	} {
		t.Run(name, func(t *testing.T) {
			store, u, left, sent := newStore(t, 1<<20), parts.New(data), link.limit, 0
			send := func(_ context.Context, p push.Part) (int, error) {
				sent += min(len(p.Data), left)
				if len(p.Data) <= left {
					left -= len(p.Data)
					return store.Add("shop", p)
				}
				p.Data, left = p.Data[:left], link.limit
				if !link.isBuffered {
					_, err := store.Add("shop", p)
					require.NoError(t, err)
				}
				return 0, io.ErrUnexpectedEOF
			}
			for sender := new(parts.Sender); !u.IsComplete(); {
				require.NoError(t, sender.Step(t.Context(), u, send))
				require.LessOrEqual(t, sent, link.maxSent)
			}
			got, err := store.GetVerified("shop", u.Digest())
			require.NoError(t, err)
			require.Equal(t, data, got)
		})
	}
}

func TestAnUploadWithoutProgressFails(t *testing.T) {
	for name, failure := range map[string]error{"no link": io.ErrClosedPipe, "a core that keeps nothing": nil} {
		var sender parts.Sender
		var err error
		u := parts.New(make([]byte, 100_000))
		for i := 0; i < 4 && err == nil; i++ {
			err = sender.Step(t.Context(), u, func(context.Context, push.Part) (int, error) { return 0, failure })
		}
		require.Error(t, err, name)
	}
}

func TestAStoreChecksPartsAndKeepsUsersApart(t *testing.T) {
	s, digest := newStore(t, 1<<20), push.DigestOf([]byte("abcdef"))
	add := func(offset int, data string) int {
		received, err := s.Add("shop", push.Part{Digest: digest, Size: 6, Offset: offset, Data: []byte(data)})
		require.NoError(t, err)
		return received
	}
	require.Equal(t, []int{0, 3, 3, 3, 5}, []int{add(3, "def"), add(0, "abc"), add(4, "ef"), add(0, ""), add(1, "bcde")})
	_, err := s.GetVerified("shop", digest)
	require.ErrorIs(t, err, parts.ErrIncomplete)
	for _, bad := range []push.Part{{Size: 7}, {Size: 6, Offset: -1}, {Size: 6, Offset: 5, Data: []byte("fg")}, {Size: -1}, {Size: push.MaxMessageBytes + 1}} {
		bad.Digest = digest
		_, err := s.Add("shop", bad)
		require.ErrorIs(t, err, parts.ErrBadPart, "%+v", bad)
	}
	require.Equal(t, 6, add(5, "X"))
	require.Nil(t, s.Get("other", digest))
	_, err = s.GetVerified("shop", digest)
	require.ErrorIs(t, err, parts.ErrDamaged)
	require.Zero(t, add(6, ""), "it starts again")
}

func TestAStoreIsBoundedForEachUserAndInAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, 1_000_000)
		begin := func(user string, id byte) error {
			_, err := s.Add(user, push.Part{Digest: push.Digest{id}, Size: 120_000, Data: []byte{1}})
			return err
		}
		received := func(user string, id byte) int {
			n, err := s.Add(user, push.Part{Digest: push.Digest{id}, Size: 120_000})
			require.NoError(t, err)
			return n
		}
		for _, user := range []string{"a", "b", "c", "d"} {
			require.NoError(t, begin(user, 1))
			require.NoError(t, begin(user, 2))
			require.ErrorIs(t, begin(user, 3), kv.ErrOverloaded)
		}
		require.ErrorIs(t, begin("e", 1), kv.ErrOverloaded)

		<-time.After(time.Minute)
		require.Equal(t, 1, received("a", 1))
		require.NoError(t, begin("e", 1))
		require.Equal(t, []int{1, 0, 1}, []int{received("a", 1), received("a", 2), received("b", 1)}, "the idlest has given way")

		s.Put("f", push.Digest{}, bytes.Repeat([]byte{1}, 2_000_000))
		require.Nil(t, s.Get("f", push.Digest{}))
		<-time.After(time.Hour + time.Second)
		require.Zero(t, received("a", 1))
	})
}

func TestAnErasureShortensTheLifeOfTheItemsThatAStoreHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var erasures atomic.Uint64
		s := parts.NewStore(parts.Limits{
			MaxBytes: func() int64 { return 1 << 20 }, Lifetime: time.Hour, Erasures: erasures.Load, LifetimeAfterErasure: time.Minute,
		})
		defer s.Clear()
		s.Put("idle", push.Digest{}, []byte{1})
		s.Put("used", push.Digest{}, []byte{1})
		erasures.Add(1)
		s.Put("later", push.Digest{}, []byte{1})
		for range 3 {
			<-time.After(30 * time.Second)
			require.NotNil(t, s.Get("used", push.Digest{}))
		}
		require.Nil(t, s.Get("idle", push.Digest{}))
		require.NotNil(t, s.Get("later", push.Digest{}))
	})
}
