package gateway_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// fleetStore has a read replica, a device of the user anna, and two of others.
type fleetStore struct{ fakeStore }

func (fleetStore) ReadReplicas(context.Context) ([]kv.ReadReplica, error) {
	return []kv.ReadReplica{
		{Name: "edge", User: "bob"},
		{Name: "hers", User: "anna", Device: &kv.DeviceInfo{}},
		{Name: "his", User: "bob", Device: &kv.DeviceInfo{}},
		{User: "carl", Device: &kv.DeviceInfo{ID: "unheard"}},
	}, nil
}

func (fleetStore) Status(context.Context) (kv.Status, error) {
	return kv.Status{Receipts: []kv.TableReceipts{{Table: "t", Devices: 3}}}, nil
}

func TestUserWhoMayNotReadAllTablesLearnsNothingAboutOtherDevices(t *testing.T) {
	t.Parallel()
	for rights, want := range map[string][]string{
		"write: ['t:anna/']": {"edge", "hers"},
		"read: [t]":          {"edge", "hers"},
		"read: ['*']":        {"edge", "hers", "his", ""},
	} {
		view := viewWith(t, fleetStore{}, rights)
		replicas, err := view.ReadReplicas(t.Context())
		require.NoError(t, err)
		var names []string
		for _, r := range replicas {
			names = append(names, r.Name)
		}
		require.Equal(t, want, names, rights)
		status, err := view.Status(t.Context())
		require.NoError(t, err)
		require.Equal(t, len(want) == 4, status.Receipts != nil, rights)
	}
}
