package bus

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneURLWithTLSCountsForAll(t *testing.T) {
	t.Parallel()
	for urls, want := range map[string]bool{
		"tls://a": true, "wss://a": true, "nats://a, TLS://b": true, "nats://a,ws://b": false, "nats://tls:secret@a": false, "tls": false,
	} {
		require.Equal(t, want, hasTLSScheme(urls), urls)
	}
}
