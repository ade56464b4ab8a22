package httpserver_test

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestEveryNamedErrorHasARow(t *testing.T) {
	t.Parallel()
	codes := map[string]bool{}
	for _, p := range rest.Problems() {
		require.False(t, codes[p.Code], "%s is there twice", p.Code)
		codes[p.Code] = true
	}
	declared := slices.Concat(declaredErrors(t, "../../../kv"), declaredErrors(t, "../../users/access"), declaredErrors(t, "../../../rest"))
	declared = slices.DeleteFunc(declared, func(name string) bool { return name == "ErrDeleteKey" || name == "ErrLeaveKey" })                                                                            // no store returns them
	details := []string{"ErrWantsTLS", "ErrCertificateRefused", "ErrRedirected", "ErrNotRepeated", "ErrNotResponding", "ErrFromProxy", "ErrDiskFull", "ErrMemoryFull", "ErrIndexBuilding", "ErrBlocked"} // they come with an error that has a row
	declared = slices.DeleteFunc(declared, func(name string) bool { return slices.Contains(details, name) })
	declared = slices.Compact(slices.Sorted(slices.Values(declared))) // package rest repeats those of package access
	require.Contains(t, declared, "ErrNotFound")
	for _, name := range declared {
		require.True(t, codes[snake(strings.TrimPrefix(name, "Err"))], "%s has no row", name)
	}
	require.Len(t, codes, len(declared)+2, "besides the named errors only the two of package context have rows")
}

// declaredErrors lists the exported error variables of the package in the folder.
func declaredErrors(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	var names []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.VAR {
				names = append(names, errorNames(group)...)
			}
		}
	}
	return names
}

func errorNames(group *ast.GenDecl) []string {
	var names []string
	for _, spec := range group.Specs {
		value, ok := spec.(*ast.ValueSpec)
		if !ok {
			continue
		}
		for _, name := range value.Names {
			if strings.HasPrefix(name.Name, "Err") {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

func snake(name string) string {
	var b strings.Builder
	for i, r := range name {
		if unicode.IsUpper(r) && i > 0 && unicode.IsLower(rune(name[i-1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

func TestEveryErrorReachesTheClientAsItself(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	addr := start(t, struct{ gateway.Store }{store}) // the server of a node would take kv.ErrClosed for a restart
	client := newClient(t, addr)
	for _, p := range rest.Problems() {
		t.Run(p.Code, func(t *testing.T) {
			store.Fail(fmt.Errorf("ask %q: %w", "t", p.Err))
			defer store.Fail(nil)
			got := do(t, addr, http.MethodGet, "/v1/tables", "")
			require.Equal(t, p.Status, got.status)
			require.Equal(t, "application/json", got.header.Get("Content-Type"))
			require.Equal(t, p.Code, got.code(t))
			_, err := client.Tables(t.Context())
			require.ErrorIs(t, err, p.Err)
			require.EqualError(t, err, fmt.Sprintf("ask %q: %s", "t", p.Err), "the text is the node's")
			require.Equal(t, p, rest.ProblemOf(err))
		})
	}
}

func TestAnUnknownErrorIsInternal(t *testing.T) {
	t.Parallel()
	p := rest.ProblemOf(http.ErrNoCookie)
	require.Equal(t, rest.ErrInternal, p.Err)
	require.Equal(t, http.StatusInternalServerError, p.Status)
	require.Equal(t, rest.ExitError, p.Exit)
}

func TestAWriteThatIsAppliedIsNeverSaidToBeRefused(t *testing.T) {
	t.Parallel()
	for _, why := range []error{kv.ErrClosed, context.Canceled, context.DeadlineExceeded} {
		require.Equal(t, kv.ErrNotAcknowledged, rest.ProblemOf(fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, why)).Err)
	}
}

func TestTheDocumentListsExactlyTheCodesOfTheTable(t *testing.T) {
	t.Parallel()
	var codes []string
	for _, p := range rest.Problems() {
		codes = append(codes, p.Code)
	}
	require.Equal(t, codes, valuesOf[string](document(t).Components.Schemas["Error"].Value.Properties["code"]))
}

func TestExitCodesSayWhatAScriptCanDo(t *testing.T) {
	t.Parallel()
	for err, exit := range map[error]int{
		kv.ErrBadKey: 2, kv.ErrBadModule: 1, kv.ErrModuleTooLarge: 1, kv.ErrBadCheck: 1, kv.ErrNotFound: 3, kv.ErrNoTable: 3, kv.ErrConflict: 4, kv.ErrTableExists: 4,
		kv.ErrNotReady: 5, kv.ErrNoQuorum: 5, kv.ErrNotAcknowledged: 5, rest.ErrUnreachable: 5, rest.ErrInternal: 1,
	} {
		require.Equal(t, exit, rest.ProblemOf(err).Exit, err)
	}
}

func TestWriteThatIsAppliedAtANodeThatClosesIsNotToldAsOneThatIsNot(t *testing.T) {
	t.Parallel()
	err := fmt.Errorf("%w: %w", kv.ErrNotAcknowledged, kv.ErrClosed)
	require.Equal(t, "not_acknowledged", rest.ProblemOf(err).Code)
}

func TestAnAnswerThatIsNotANodesIsNamedSo(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"<html>404", `{"message":"no code"}`} {
		foreign := serveText(t, http.StatusNotFound, body)
		_, err := newPlainClient(t, foreign).Tables(t.Context())
		require.ErrorIs(t, err, rest.ErrBadAnswer)
		require.NotContains(t, err.Error(), body)
	}
	_, err := newPlainClient(t, serveText(t, http.StatusOK, "hello")).Tables(t.Context())
	require.ErrorIs(t, err, rest.ErrBadAnswer)
	require.NotContains(t, err.Error(), "hello")
}

func TestAnotherProtocolThanHTTPIsNamedSoAndNotShown(t *testing.T) {
	t.Parallel()
	for _, greeting := range []string{"INFO {\"server_id\":\"x\"}\r\n", "+", "HTTQ/1.1 200 OK\r\n\r\n"} {
		addr := serveRaw(t, greeting)
		_, err := newPlainClient(t, addr).Tables(t.Context())
		require.ErrorIs(t, err, rest.ErrBadAnswer)
		require.EqualError(t, err, rest.ErrBadAnswer.Error()+": what listens at http://"+addr+" does not speak HTTP")
	}
	_, err := newPlainClient(t, serveRaw(t, "")).Tables(t.Context())
	require.ErrorIs(t, err, rest.ErrUnreachable, "silence is no protocol")
}

// serveRaw returns an address where every connection is greeted, whatever it asks, and ends when
// the client leaves.
func serveRaw(t *testing.T, greeting string) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte(greeting))
			if greeting != "" {
				_, _ = io.Copy(io.Discard, conn)
			}
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		<-served
	})
	return listener.Addr().String()
}

func TestACodeOfALaterVersionIsInternalWithTheNodesText(t *testing.T) {
	t.Parallel()
	addr := serveText(t, http.StatusTeapot, `{"code":"brewing","message":"wait for the tea"}`)
	_, err := newPlainClient(t, addr).Tables(t.Context())
	require.ErrorIs(t, err, rest.ErrInternal)
	require.EqualError(t, err, "wait for the tea")
}

func TestTheDocumentListsExactlyTheStatesOfAnEntry(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "../../../kv/entry.go", nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	var states []string
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		if kind, ok := spec.Type.(*ast.Ident); ok && kind.Name == "State" {
			literal, ok := spec.Values[0].(*ast.BasicLit)
			require.True(t, ok)
			states = append(states, strings.Trim(literal.Value, `"`))
		}
		return true
	})
	require.Contains(t, states, string(kv.Kept))
	require.ElementsMatch(t, states, valuesOf[string](document(t).Components.Schemas["State"]))
}

func TestTheDocumentListsExactlyTheLevelsOfAcknowledgement(t *testing.T) {
	t.Parallel()
	schemas, levels := document(t).Components.Schemas, append(kv.AckLevels(), kv.AckRemote)
	require.Equal(t, levels, valuesOf[kv.AckLevel](schemas["AckLevel"]))
	require.Equal(t, append([]kv.AckLevel{""}, levels...), valuesOf[kv.AckLevel](schemas["TableOptions"].Value.Properties["ack"]))
}

// valuesOf are the strings that a schema allows.
func valuesOf[T ~string](schema *openapi3.SchemaRef) []T {
	var out []T
	for _, value := range schema.Value.Enum {
		out = append(out, T(fmt.Sprint(value)))
	}
	return out
}

func TestAFullDiskHasTheCodeNoQuorumAndReachesTheClientAsItself(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	client := newClient(t, addr)
	store.Fail(fmt.Errorf("%w (at a)", kv.ErrDiskFull))
	got := do(t, addr, http.MethodGet, "/v1/tables", "")
	require.Equal(t, http.StatusServiceUnavailable, got.status)
	require.Equal(t, "no_quorum", got.code(t))
	_, err := client.Tables(t.Context())
	require.ErrorIs(t, err, kv.ErrDiskFull)
	store.Fail(kv.ErrNoQuorum)
	_, err = client.Tables(t.Context())
	require.NotErrorIs(t, err, kv.ErrDiskFull)
}
