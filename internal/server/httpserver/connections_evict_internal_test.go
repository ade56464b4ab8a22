package httpserver

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type namedSocket struct {
	net.Conn

	name string
}

func TestConnectionsThatWereLeftOpenAreEvictedFirst(t *testing.T) {
	t.Parallel()
	const stranger, anna, eve, now = 0, 1, 2, time.Hour
	var open sync.Map
	add := func(name string, user uint64, idle time.Duration) *use {
		c := &connection{socket: &namedSocket{name: name}, use: new(use)}
		c.use.user.Store(user)
		c.use.hasServed.Store(user != stranger)
		c.use.last.Store(int64(now - idle))
		open.Store(c.socket, c)
		return c.use
	}
	add("anna's", anna, 4*time.Second)
	add("anna's old one", anna, time.Minute)
	add("new", stranger, 3*time.Second)
	add("just accepted", stranger, time.Millisecond)
	for range sparedPerUser {
		add("eve's", eve, time.Second)
	}
	add("eve's seventh", eve, 2*time.Second)
	add("eve's eighth", eve, 3*time.Second)
	inUse, used, ended := add("in use", eve, time.Minute), add("used", eve, time.Minute), add("ended", eve, time.Minute)
	add("the oldest", stranger, 2*time.Minute)

	var e evictor
	evict := func(times int, isAtLimit bool) (names []string) {
		for range times {
			for _, socket := range e.choose(&open, int64(now), isAtLimit) {
				names = append(names, socket.(*namedSocket).name)
			}
		}
		return names
	}
	require.Equal(t, []string{"the oldest"}, evict(1, true))
	inUse.numRequests.Add(1)
	used.last.Store(int64(now))
	ended.isGone.Store(true)
	require.Equal(t, []string{"anna's old one", "eve's eighth"}, evict(1, false))
	require.Equal(t, []string{"eve's seventh"}, evict(1, true))
	require.Empty(t, evict(1, false))
	require.Equal(t, []string{"anna's", "new", "eve's", "eve's", "eve's", "eve's", "eve's", "eve's"}, evict(20, true))
}
