package httpserver

import (
	"cmp"
	"net/http"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/httpserver/internal/keytree"
	"github.com/kvnode/kvnode/kv"
)

// maxChildren is the default and the maximum size of a page of the key tree.
const maxChildren = 1000

// treeJSON is one page of one level of the key tree.
type treeJSON struct {
	Children []childJSON       `json:"children"`
	Next     *httpwire.KeyJSON `json:"next,omitempty"`
}

type childJSON struct {
	httpwire.KeyJSON

	Folder bool `json:"folder,omitempty"`
	// Entry is present for a key if previews are requested, unless the key has just been deleted.
	Entry *previewedJSON `json:"entry,omitempty"`
}

func (s *Server) tree(w *responseWriter, r *http.Request) error {
	wanted, err := uintParam(r, "limit")
	if err != nil {
		return err
	}
	previewBytes, err := previewParam(r)
	if err != nil {
		return err
	}
	limit, query := int(min(cmp.Or(wanted, maxChildren), maxChildren)), r.URL.Query()
	level := keytree.Level{Table: r.PathValue("table"), Prefix: query.Get("prefix"), From: query.Get("from"), Limit: limit + 1}
	names, err := level.List(r.Context(), w.store())
	if err != nil {
		return err
	}
	page := treeJSON{Children: []childJSON{}}
	for i, name := range names {
		key := httpwire.NewKeyJSON(name)
		if i == limit {
			page.Next = &key
			break
		}
		page.Children = append(page.Children, childJSON{KeyJSON: key, Folder: level.IsFolder(name)})
	}
	if previewBytes > 0 {
		err = level.Read(r.Context(), w.store(), names[:len(page.Children)], func(i int, e kv.Entry) {
			page.Children[i].Entry = new(newPreviewedJSON(e, previewBytes))
		})
	}
	if err != nil {
		return err
	}
	return writeJSON(w, page)
}
