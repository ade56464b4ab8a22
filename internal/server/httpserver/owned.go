package httpserver

import (
	"bytes"
	"fmt"
	"io"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// claimOf returns the claim in the header Kvnode-Owner of a put or delete, or nil.
func claimOf(r *http.Request) (*caller.Claim, error) {
	lines := r.Header[httpwire.HeaderOwner]
	if lines == nil {
		return nil, nil
	}
	claim, ok := owned.ParseClaim(lines[0])
	if !ok || len(lines) > 1 || hasParam(r, "value") {
		return nil, fmt.Errorf("%w: %s is the name of one read replica, in a plain put or delete: see /v1/openapi.yaml", rest.ErrBadRequest, httpwire.HeaderOwner)
	}
	return &claim, nil
}

// refuseNotOwner inspects the response of a peer to which a node that is not ready has forwarded a
// request. It turns not_owner into kv.ErrNotReady, because the key may belong to this node.
func refuseNotOwner(resp *http.Response) error {
	if resp.StatusCode != http.StatusConflict {
		return nil
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close() // it has been read
	resp.Body = io.NopCloser(bytes.NewReader(body))
	if bytes.Contains(body, []byte(`"code":"not_owner"`)) {
		return kv.ErrNotReady
	}
	return err
}
