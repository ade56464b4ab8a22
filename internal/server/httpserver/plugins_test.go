package httpserver_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"mime/multipart"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// checkOf is a check report of a module.
func checkOf(module []byte) []byte {
	sum := sha256.Sum256(module)
	return fmt.Appendf(nil, `{"sha256":%q,"runs":500,"laws":[{"needed":true,"state":"held"},{"needed":false,"state":"broken"}]}`, hex.EncodeToString(sum[:]))
}

func TestACheckReportTravelsWithTheModuleAndIsShownWithIt(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	client := newClient(t, start(t, store))
	ctx := t.Context()
	module := []byte("\x00asm\x01")
	report := checkOf(module)
	info, err := client.InstallPlugin(ctx, "h", module, kv.Limits{Fuel: 7}, kv.WithCheck(report))
	require.NoError(t, err)
	require.Equal(t, "breaks 1 recommended", info.Checked.String())
	require.Empty(t, info.Check, "a list is short")
	_, err = client.InstallPlugin(ctx, "h", []byte("\x00asm\x02"), kv.Limits{})
	require.NoError(t, err)

	all, err := client.Plugin(ctx, "h")
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.JSONEq(t, string(report), string(all[0].Check))
	require.Equal(t, uint64(7), all[0].Limits.Fuel)
	require.Equal(t, []string{"kvnode.log"}, all[0].Imports)
	require.Nil(t, all[1].Checked)
	one, err := client.Plugin(ctx, "h@1")
	require.NoError(t, err)
	require.Equal(t, all[:1], one)
	_, err = client.Plugin(ctx, "h@3")
	require.ErrorIs(t, err, kv.ErrNoPlugin)

	_, err = client.InstallPlugin(ctx, "h", []byte("\x00asm\x03"), kv.Limits{}, kv.WithCheck(report))
	require.ErrorIs(t, err, kv.ErrBadCheck)
}

func TestACheckReportMayHaveBeenSavedAgainByAnEditor(t *testing.T) {
	t.Parallel()
	client, err := rest.NewClient(start(t, resttest.New(t))) // the OpenAPI validator does not accept byte order marks
	require.NoError(t, err)
	defer client.Close()
	module := []byte("\x00asm\x01")
	for _, report := range []string{"\ufeff" + string(checkOf(module)) + "\r\n", windows(string(checkOf(module)))} {
		info, err := client.InstallPlugin(t.Context(), "h", module, kv.Limits{}, kv.WithCheck([]byte(report)))
		require.NoError(t, err)
		require.Equal(t, "breaks 1 recommended", info.Checked.String())
	}
}

func TestAModuleThatBreaksARequiredPropertyIsInstalledWithAWarning(t *testing.T) {
	t.Parallel()
	addr := start(t, resttest.New(t))
	module := "\x00asm\x01"
	sum := sha256.Sum256([]byte(module))
	install := func(properties string) string {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		require.NoError(t, form.WriteField("module", module))
		require.NoError(t, form.WriteField("check", fmt.Sprintf(`{"sha256":%q,"laws":[%s]}`, hex.EncodeToString(sum[:]), properties)))
		require.NoError(t, form.Close())
		got := do(t, addr, http.MethodPut, "/v1/plugins/h", body.String(), "Content-Type", form.FormDataContentType())
		require.Equal(t, http.StatusOK, got.status, got.body)
		return got.body
	}
	require.NotContains(t, install(`{"name":"fuel","needed":true,"state":"held"},{"name":"stamps","state":"broken"}`), "warning")
	got := install(`{"name":"fuel","needed":true,"state":"broken","problem":"more\nlines"},{"name":"stamps","state":"broken"},{"needed":true,"state":"broken"}`)
	require.Contains(t, got, `"warning":"the module violates properties that nodes rely on: fuel (more), (unnamed); fix it`)
	require.Contains(t, got, "kvnode plugin show h@1")

	info := kv.PluginInfo{Name: "h", Number: 3, Checked: &kv.CheckSummary{Needed: 7, NeededHeld: 6}}
	require.Contains(t, httpwire.NewInstalledJSON(info, nil).Warning, "rely on: 1 of 7;", "the report came with an earlier installation")
}

func TestAFormMustBeAFormWithKnownParts(t *testing.T) {
	t.Parallel()
	addr := start(t, resttest.New(t))
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	require.NoError(t, form.WriteField("modul", "\x00asm"))
	require.NoError(t, form.Close())
	for _, broken := range []string{body.String(), "no form", strings.TrimSuffix(body.String(), "--\r\n")} {
		got := do(t, addr, http.MethodPut, "/v1/plugins/h", broken, "Content-Type", form.FormDataContentType())
		require.Equal(t, http.StatusBadRequest, got.status, broken)
		require.Equal(t, "bad_request", got.code(t))
	}
}

func TestTheHandlerOfATableIsActivatedRolledBackAndDisabled(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	ctx := t.Context()
	_, err := client.Disable(ctx, "t")
	require.ErrorIs(t, err, kv.ErrNoHandler)
	for i := range byte(2) {
		_, err := store.InstallPlugin(ctx, "h", []byte{0, 'a', 's', 'm', i}, kv.Limits{})
		require.NoError(t, err)
	}
	for _, plugin := range []string{"h@1", "h@2"} {
		_, err := client.Activate(ctx, "t", plugin)
		require.NoError(t, err)
	}
	info, err := client.Table(ctx, "t")
	require.NoError(t, err)
	require.Len(t, info.Earlier, 1)
	require.Equal(t, 2, info.Active.Number)

	record, err := client.Rollback(ctx, "t")
	require.NoError(t, err)
	require.Equal(t, 1, record.Number)
	_, err = client.Rollback(ctx, "t")
	require.ErrorIs(t, err, kv.ErrNoEarlier)
	record, err = client.Disable(ctx, "t")
	require.NoError(t, err)
	require.True(t, record.Disabled)
	require.NotEmpty(t, record.Reason)
	for _, change := range []func(*rest.Client) error{
		func(c *rest.Client) error { _, err := c.Rollback(ctx, "nosuch"); return err },
		func(c *rest.Client) error { _, err := c.Disable(ctx, "nosuch"); return err },
	} {
		require.ErrorIs(t, change(client), kv.ErrNoTable)
	}
}

// packed returns a module compressed with gzip.
func packed(t *testing.T, module []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(module)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestAPackedModuleIsUnpackedWithinTheBound(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	store := resttest.New(t)
	addr := start(t, store)
	client := newClient(t, addr)
	module := []byte("\x00asm\x01")
	info, err := client.InstallPlugin(t.Context(), "h", packed(t, module), kv.Limits{}, kv.WithCheck(checkOf(module)))
	require.NoError(t, err)
	require.Equal(t, len(module), info.Size)

	bomb := append([]byte("\x00asm"), make([]byte, kv.MaxModuleBytes)...)
	for _, bad := range [][]byte{packed(t, bomb), packed(t, module)[:12], []byte("\x1f\x8b")} {
		_, err = client.InstallPlugin(t.Context(), "h", bad, kv.Limits{})
		require.ErrorIs(t, err, kv.ErrBadModule)
		require.Equal(t, len(bad) > 100, errors.Is(err, kv.ErrModuleTooLarge))
	}
	exact, err := httpwire.UnpackModule(packed(t, bomb[:kv.MaxModuleBytes]))
	require.NoError(t, err)
	require.Len(t, exact, kv.MaxModuleBytes)
}

func TestMemoryIsReservedForTheDecompressedModule(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	store := resttest.New(t)
	addr := start(t, store, func(c *httpserver.Config) { c.MaxBodyBytes = kv.MaxModuleBytes })
	client, large := newPlainClient(t, addr), append([]byte("\x00asm"), make([]byte, kv.MaxModuleBytes-4)...)
	_, err := client.InstallPlugin(t.Context(), "h", packed(t, large), kv.Limits{})
	require.ErrorIs(t, err, rest.ErrRequestTooLarge)
	_, err = client.InstallPlugin(t.Context(), "h", packed(t, large[:len(large)/2]), kv.Limits{})
	require.NoError(t, err)
}

func TestUnpackingTakesNoMoreThanTheModule(t *testing.T) {
	testsize.SkipUnderRace(t)
	gz := packed(t, make([]byte, kv.MaxModuleBytes))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := httpwire.UnpackModule(gz)
	require.NoError(t, err)
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(kv.MaxModuleBytes+kv.MaxModuleBytes/4))
}

func TestATableWhoseHandlerIsNotInstalledComesWithAWarning(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	info, err := client.CreateTable(t.Context(), "u", kv.TableOptions{Handler: "carst", Unresolved: kv.LWW})
	require.NoError(t, err)
	require.True(t, rest.LacksHandler(info))
	const warning = `"warning":"the handler \"carst\" is not installed: install it with 'kvnode plugin install carst FILE'; until then a new table takes no writes"`
	for path, want := range map[string]bool{"/v1/tables": true, "/v1/tables/u": true, "/v1/tables/t": false} {
		require.Equal(t, want, strings.Contains(do(t, addr, http.MethodGet, path, "").body, warning), path)
	}
	got := do(t, addr, http.MethodPut, "/v1/tables/u", `{"handler":"carst","unresolved":"lww"}`, "Content-Type", "application/json")
	require.Contains(t, got.body, warning)
	tables, err := client.Tables(t.Context())
	require.NoError(t, err)
	require.Equal(t, info, tables[1])
	_, err = store.InstallPlugin(t.Context(), "carst", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	_, err = client.Activate(t.Context(), "u", "carst")
	require.NoError(t, err)
	info, err = client.Table(t.Context(), "u")
	require.NoError(t, err)
	require.False(t, rest.LacksHandler(info))
}

func TestAShadowIsActivatedReportedOnAndEnded(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	ctx := t.Context()
	_, err := client.Shadow(ctx, "t")
	require.ErrorIs(t, err, kv.ErrNoShadow)
	_, err = client.ActivateShadow(ctx, "t", "next")
	require.ErrorIs(t, err, kv.ErrNoPlugin)
	_, err = store.InstallPlugin(ctx, "next", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	store.AddConflict(kv.Conflict{ID: "a1", Table: "t", Key: "\xff", State: kv.Failed, Verdict: "error", Reason: "why"})
	record, err := client.ActivateShadow(ctx, "t", "next@1")
	require.NoError(t, err)
	info, err := client.Table(ctx, "t")
	require.NoError(t, err)
	require.Equal(t, &record, info.Shadow)
	want, err := store.Shadow(ctx, "t")
	require.NoError(t, err)
	require.Equal(t, 1, want.Different)
	got, err := client.Shadow(ctx, "t")
	require.NoError(t, err)
	require.Equal(t, want, got)
	got, err = client.EndShadow(ctx, "t")
	require.NoError(t, err)
	require.Equal(t, want, got)
	_, err = client.EndShadow(ctx, "t")
	require.ErrorIs(t, err, kv.ErrNoShadow)
	_, err = client.ActivateShadow(ctx, "nosuch", "next")
	require.ErrorIs(t, err, kv.ErrNoTable)
}

func TestTheLogOfHandlersIsReadAndFollowed(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	addr := start(t, store)
	client := newClient(t, addr)
	plugin, err := store.InstallPlugin(t.Context(), "h", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	require.Empty(t, readLines(t, client, "", 1), "nobody has said anything")
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	printed := kv.LogLine{Time: at, SHA256: plugin.SHA256, Level: "info", Text: "hello"}
	trapped := kv.LogLine{Time: at, Node: "b", SHA256: "ff", Level: kv.LevelTrap, Text: "unreachable", Table: "t", Key: "\xff"}
	store.Say(printed)
	store.Say(trapped)
	require.Equal(t, []kv.LogLine{printed, trapped}, readLines(t, client, "", 2))
	require.Equal(t, []kv.LogLine{printed}, readLines(t, client, "h", 1))
	_, err = client.HandlerLog(t.Context(), "nosuch", true)
	require.ErrorIs(t, err, kv.ErrNoPlugin)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n := 0
	followed, err := newPlainClient(t, addr).HandlerLog(ctx, "h", true)
	require.NoError(t, err)
	for line, err := range followed {
		if n++; n == 1 {
			require.NoError(t, err)
			require.Equal(t, printed, line)
			store.Say(trapped)
			store.Say(printed)
			continue
		}
		if n == 2 {
			require.Equal(t, printed, line)
			cancel()
			continue
		}
		require.ErrorIs(t, err, context.Canceled)
	}
	require.Equal(t, 3, n)
}

// readLines reads the given number of lines.
func readLines(t *testing.T, client *rest.Client, plugin string, n int) []kv.LogLine {
	t.Helper()
	var out []kv.LogLine
	lines, err := client.HandlerLog(t.Context(), plugin, false)
	require.NoError(t, err)
	for line, err := range lines {
		require.NoError(t, err)
		if out = append(out, line); len(out) == n {
			break
		}
	}
	return out
}

func TestALogThatIsFollowedEndsWithTheServer(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	server, err := httpserver.NewServer(httpserver.Config{Store: store})
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served, closed := make(chan error, 1), make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	store.Say(kv.LogLine{Text: "hello"})
	var last error
	n := 0
	lines, err := newPlainClient(t, listener.Addr().String()).HandlerLog(t.Context(), "", true)
	require.NoError(t, err)
	for _, err := range lines {
		if n++; n == 1 {
			go func() { closed <- server.Close(context.Background()) }()
		}
		last = err
	}
	require.ErrorIs(t, last, kv.ErrClosed)
	require.NoError(t, <-closed)
	require.NoError(t, <-served)
}
