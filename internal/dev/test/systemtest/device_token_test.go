package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
	"github.com/kvnode/kvnode/kv"
)

// laptop is a till whose tokens come from a function. ann has a pending sale of ann/tea, which bob may write too.
type laptop struct {
	*till

	key *devkey.Key
	// token is nil while the function fails.
	token atomic.Pointer[string]
}

func openLaptop(t *testing.T) *laptop {
	t.Helper()
	l := &laptop{till: &till{hubConfig: local(t, "a")}, key: must(devkey.New())}
	issuers := fmt.Sprintf("issuers: [{name: app, issuer: test, audience: kvnode, keys: %q, write: [stock]}]\n", fileWith(t, string(must(l.key.KeySet()))))
	l.hubConfig.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin"))+issuers)
	l.hub = open(t, l.hubConfig)
	createStock(t, l.hub, "ann/tea", "ann/rice", "bob/tea")
	l.issue("ann", time.Hour)
	l.shopDevice = openDevice(t, l.hub, kvnode.ReplicaConfig{FollowTokenFunc: func(context.Context) (string, error) {
		if token := l.token.Load(); token != nil {
			return *token, nil
		}
		return "", errors.New("the identity provider is unreachable")
	}})
	l.disconnect()
	l.sell("ann/tea", 3)
	return l
}

func (l *laptop) issue(subject string, validFor time.Duration) {
	l.token.Store(new(must(l.key.Sign(devkey.Claims{Issuer: "test", Audience: "kvnode", Subject: subject, Expires: time.Now().Add(validFor)}))))
}

func TestARenewedTokenIsTheSameLoginWithoutANetwork(t *testing.T) {
	t.Parallel()
	l := openLaptop(t)
	l.issue("ann", -time.Hour)
	l.restartWith("")
	require.Equal(t, annsView, l.shown())

	l.link.core.Store(l.hub)
	require.ErrorContains(t, l.AwaitPending(testContext(t)), "expired")
	require.NotContains(t, l.pending(), "forbidden")
	l.issue("ann", time.Hour)
	l.sync()
	awaitStock(t, "ann/tea", 7, l.hub, l)
}

func TestADeviceStartsWhileItsFunctionHasNoToken(t *testing.T) {
	t.Parallel()
	l := openLaptop(t)
	l.token.Store(nil)
	l.restartWith("")
	l.sell("ann/tea", 1)
	l.issue("ann", time.Hour)
	l.sync()
	awaitStock(t, "ann/tea", 6, l.hub, l)
}

func TestAnotherUsersTokenFromTheFunctionDeliversNoWriteOfTheFirst(t *testing.T) {
	t.Parallel()
	l := openLaptop(t)
	l.token.Store(nil)
	l.restartWith("")
	l.issue("bob", time.Hour)
	l.link.core.Store(l.hub)
	await(t, func() bool { return len(l.hidden()) > 0 && l.Ready() })
	require.Equal(t, []kv.HiddenWrites{{User: "app:ann", Writes: 1}}, l.hidden())
	l.sell("bob/tea", 1)
	l.sync()
	awaitStock(t, "bob/tea", 9, l.hub)
	awaitStock(t, "ann/tea", 10, l.hub)

	l.issue("ann", time.Hour) // while the device is connected
	awaitStock(t, "ann/tea", 7, l.hub, l)
	require.Empty(t, l.hidden())
}
