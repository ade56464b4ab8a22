package systemtest_test

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestRedisSentinelsNameEachOtherUntilOneIsDrained(t *testing.T) {
	t.Parallel()
	const ask = "SENTINEL get-master-addr-by-name mymaster"
	l := lab(t, func(c *kvnode.Config) {
		if servingRESP(c); c.Name == "b" {
			c.RESPAdvertise = "b.example:7000"
		}
	}, "a", "b")
	a, b := respAt(t, l.Node("a")), respAt(t, l.Node("b"))
	_, port, _ := net.SplitHostPort(l.Node("a").RESPAddr())
	require.Equal(t, "[127.0.0.1 "+port+"]", a.do(ask))
	require.Equal(t, "[b.example 7000]", b.do(ask))
	a.await("SENTINEL sentinels mymaster", "[[name b ip b.example port 7000 runid b flags sentinel]]")
	b.await("SENTINEL sentinels mymaster", "[[name a ip 127.0.0.1 port "+port+" runid a flags sentinel]]")
	l.Node("a").Drain()
	require.Equal(t, "nil", a.do(ask))
}

func TestRedisSentinelNeedsALoginButNoRightToChannels(t *testing.T) {
	t.Parallel()
	app := newTokenUser("app", "write")
	app.line = strings.Replace(app.line, "['*']", "['0']", 1)
	s := respAt(t, respNode(t, func(c *kvnode.Config) { c.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin"), app)) }))
	for _, step := range [][2]string{
		{"SENTINEL masters", "NOAUTH"},
		{"SUBSCRIBE +switch-master", "NOAUTH"},
		{"HELLO 3 AUTH app " + app.token + "; SENTINEL masters", "mymaster"},
		{"SUBSCRIBE +switch-master", "[subscribe +switch-master 1]"},
		{"PSUBSCRIBE [-+]sdown", "[psubscribe [-+]sdown 2]"},
		{"SUBSCRIBE +switch-master news", "NOPERM"},
		{"PSUBSCRIBE *", "NOPERM"},
		{"SSUBSCRIBE +switch-master", "NOPERM"},
		{"SPUBLISH news text", "NOPERM"},
		{"EVAL return(redis.call('spublish','c','m')) 0", "NOPERM"},
		{"PUBSUB SHARDCHANNELS", "NOPERM"},
		{"SET k v", "OK"},
	} {
		require.Contains(t, s.do(step[0]), step[1], step[0])
	}
}
