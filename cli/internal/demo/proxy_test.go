package demo

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

type fakeCluster struct {
	cluster

	groups [][]string
}

func (f *fakeCluster) Cut(groups ...[]string) { f.groups = groups }

func (f *fakeCluster) Heal() { f.groups = nil }

func TestOnlyTheDemosOwnPageCutsTheNetwork(t *testing.T) {
	lab := new(fakeCluster)
	proxy := newProxy(lab)
	send := func(method, host, site string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, "http://"+host+"/split", nil)
		r.Header.Set("Sec-Fetch-Site", site)
		proxy.ServeHTTP(w, r)
		return w
	}
	require.Equal(t, http.StatusForbidden, send(http.MethodPut, "localhost", "cross-site").Code)
	require.Equal(t, http.StatusForbidden, send(http.MethodPut, "rebound.example", "same-origin").Code)
	require.JSONEq(t, `{"cut":false}`, send(http.MethodGet, "localhost", "same-origin").Body.String())

	require.JSONEq(t, `{"cut":true}`, send(http.MethodPut, "localhost", "same-origin").Body.String())
	require.Equal(t, [][]string{{"ada"}, {"bob", "cyd"}}, lab.groups)
	send(http.MethodDelete, "localhost", "same-origin")
	require.Empty(t, lab.groups)
}

func TestTheConsolesUsualPathLeadsToTheFirstNode(t *testing.T) {
	w := httptest.NewRecorder()
	newProxy(nil).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/ui/", nil))
	require.Equal(t, "/ada/ui/", w.Header().Get("Location"))
}
