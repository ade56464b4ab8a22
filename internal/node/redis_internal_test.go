package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
)

func TestWithTLSANodeAnnouncesItsHostNameToRedisClients(t *testing.T) {
	t.Parallel()
	named := bus.Config{Route: "0.0.0.0:6222", Advertise: "a.example:6222"}
	for _, c := range []struct {
		cfg                 Config
		listens, plain, tls string
	}{
		{Config{RESPAddr: "0.0.0.0:0", Bus: named}, "[::]:6379", "", "a.example:6379"},
		{Config{RESPAddr: ":6379", Bus: bus.Config{Route: "a.example:6222"}}, "[::]:6379", "", "a.example:6379"},
		{Config{RESPAddr: ":6379", Bus: bus.Config{Route: "192.0.2.1:6222"}}, "[::]:6379", "", ""},
		{Config{RESPAddr: "redis.example:6379", Bus: named}, "192.0.2.1:6379", "", "redis.example:6379"},
		{Config{RESPAddr: "[::1]:6379", Bus: named}, "[::1]:6379", "", ""},
		{Config{RESPAddr: ":6379", RESPAdvertise: "192.0.2.9:7000", Bus: named}, "[::]:6379", "192.0.2.9:7000", "192.0.2.9:7000"},
	} {
		require.Equal(t, c.plain, c.cfg.announcedRESP(c.listens, false), c.cfg.RESPAddr)
		require.Equal(t, c.tls, c.cfg.announcedRESP(c.listens, true), c.cfg.RESPAddr)
	}
}
