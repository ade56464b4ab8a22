package cli_test

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestASaveOfADeletedDocumentFailsAndIsRestored(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users.yaml")
	token, _, _ := run(t, strings.Fields("user add root --admin * --token --users "+users))
	n, err := kvnode.Open(t.Context(), kvnode.Config{
		Name: "a", Cluster: "restore", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", UsersFile: users, DataDir: t.TempDir(), Storage: kvnode.OnDisk,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	at := " --addr " + n.HTTPAddr() + " --token-file " + fileWith(t, token)
	do := func(line string, wantCode int) (out, said string) {
		out, said, code := run(t, strings.Fields(line+at))
		require.Equal(t, wantCode, code, "%s: %s", line, said)
		return out, said
	}
	const notFound = 3
	do(`table create stock --documents --history 1d --handler-config {"/n":"sum"}`, 0)
	do(`put stock lamp {"n":100}`, 0)
	var form struct{ Context, Value string }
	entry, _ := do("get stock lamp --output json", 0)
	require.NoError(t, json.Unmarshal([]byte(entry), &form))
	do(`put stock lamp {"n":60}`, 0)
	do("del stock lamp", 0)
	do("conflict restore stock lamp", notFound)

	_, said := do(`put stock lamp {"n":99} --context `+form.Context+" --base-file "+fileWith(t, form.Value), notFound)
	require.Contains(t, said, "kvnode conflict restore")
	do("conflict restore stock lamp", 0)
	_, said = do("conflict restore stock lamp --place []", 0)
	require.Contains(t, said, "nothing was changed")
	value, _ := do("get stock lamp", 0)
	require.JSONEq(t, `{"n":59}`, value)

	// Two forms lose against one removal, and one command restores both.
	do(`put stock chair {"n":1,"top":{"due":"Mon"}}`, 0)
	entry, _ = do("get stock chair --output json", 0)
	require.NoError(t, json.Unmarshal([]byte(entry), &form))
	fromForm := " --context " + form.Context + " --base-file " + fileWith(t, form.Value)
	for _, saved := range []string{`{"n":1}`, `{"n":1,"top":{"due":"Tue"}}`, `{"n":1,"top":{"due":"Mon","by":"Anna"}}`} {
		do("put stock chair "+saved+fromForm, 0)
	}
	do("conflict restore stock chair", 0)
	value, _ = do("get stock chair", 0)
	require.JSONEq(t, `{"n":1,"top":{"due":"Tue","by":"Anna"}}`, value)

	do(`put stock chair {"n":1,"top":{"due":"Wed"}}`+fromForm, 0)
	listed, _ := do("conflict reports", 0)
	require.Contains(t, listed, ` "Wed"`)
}
