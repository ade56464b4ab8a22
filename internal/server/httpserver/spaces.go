package httpserver

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// maxSpaceBodyBytes limits the body of a request about a space.
	maxSpaceBodyBytes = 16 << 10
	// maxLostSpaceBytes has room for the most members that a space can have.
	maxLostSpaceBytes = 1 << 20
)

type (
	// inviteJSON is InvitationOptions, but tells a zero from a field that was left out.
	inviteJSON struct {
		Role rest.SpaceRole `json:"role"`
		TTL  *kv.TTL        `json:"ttl"`
		Uses *int           `json:"uses"`
		Code string         `json:"code"`
	}
	lostSpaceJSON struct {
		spaces.LostSpace

		Recovers bool `json:"recover"`
	}
)

// spaceRequest is a request with the spaces that it concerns, and the space and the user that it names.
type spaceRequest struct {
	*http.Request
	spaces   spaces.Caller
	id, user string
}

func (s *Server) registerSpaces() {
	const space = httpwire.SpacesPath + "/{space}"
	on := func(pattern string, handle handler, query ...string) {
		s.on(pattern, gateway.Spaces, route{handle: handle, query: append(query, "issuer")})
	}
	on("POST "+httpwire.SpacesPath, withSpaceBody(func(r spaceRequest, o rest.SpaceOptions) (any, error) { return r.spaces.Create(r.Context(), o) }))
	on("GET "+httpwire.SpacesPath, withSpaces(listSpaces), "user", "after", "limit")
	on("POST "+httpwire.SpacesPath+"/join", withSpaceBody(func(r spaceRequest, j httpwire.JoinJSON) (any, error) {
		return r.spaces.Join(r.Context(), j.Code, j.MemberName)
	}))
	on("GET "+space, withSpaces(func(r spaceRequest) (any, error) { return r.spaces.Get(r.Context(), r.id) }))
	on("PATCH "+space, withSpaceBody(renameSpace))
	on("DELETE "+space, withSpaces(func(r spaceRequest) (any, error) { return nil, r.spaces.Delete(r.Context(), r.id) }))
	on("POST "+space+"/lost", answerLostSpace)
	takeOver := withSpaces(func(r spaceRequest) (any, error) { return nil, r.spaces.TakeOver(r.Context(), r.id, r.user) })
	s.on("POST "+space+"/takeover", gateway.Spaces, route{handle: takeOver, query: []string{"user", "issuer"}, noBody: true})
	on("GET "+space+"/members", withSpaces(func(r spaceRequest) (any, error) {
		members, err := r.spaces.Members(r.Context(), r.id)
		return httpwire.SpaceMembersJSON[spaces.Member]{Members: members}, err
	}))
	on("PUT "+space+"/members/{user}", withSpaceBody(func(r spaceRequest, to rest.SpaceMemberChange) (any, error) {
		return r.spaces.SetMember(r.Context(), r.id, r.user, to)
	}))
	on("DELETE "+space+"/members/{user}", withSpaces(func(r spaceRequest) (any, error) { return nil, r.spaces.RemoveMember(r.Context(), r.id, r.user) }))
	on("POST "+space+"/invitations", withSpaceBody(invite))
	on("GET "+space+"/invitations", withSpaces(func(r spaceRequest) (any, error) {
		invitations, err := r.spaces.Invitations(r.Context(), r.id)
		return httpwire.InvitationsJSON[spaces.Invitation]{Invitations: invitations}, err
	}))
	on("DELETE "+space+"/invitations/{invitation}", withSpaces(func(r spaceRequest) (any, error) {
		return nil, r.spaces.Revoke(r.Context(), r.id, r.PathValue("invitation"))
	}))
	s.on("GET /v1/users", gateway.Spaces, route{handle: listEndUsers, query: []string{"limit", "by_content", "exceptions"}})
	s.add("GET "+httpwire.BlocksPath, anyUser, route{handle: listBlocks, query: []string{"issuer", "known"}, local: true})
	s.on("PATCH /v1/users/{user}", gateway.Spaces, route{handle: changeEndUser})
	s.on("POST /v1/users/{user}/erase", gateway.Spaces, route{handle: eraseUser, noBody: true})
}

// withSpaces returns a handler that responds with the result of do, or with no content if that is nil.
func withSpaces(do func(spaceRequest) (any, error)) handler {
	return func(w *responseWriter, r *http.Request) error { return serveSpaces(w, r, userOf(w, r), do) }
}

func withSpaceBody[Body any](do func(spaceRequest, Body) (any, error)) handler {
	return func(w *responseWriter, r *http.Request) error {
		var body Body
		if err := readJSON(w, r, maxSpaceBodyBytes, true, &body); err != nil {
			return err
		}
		user := userOf(w, r)
		if o, ok := any(body).(rest.SpaceOptions); ok {
			user = o.Owner
		}
		return serveSpaces(w, r, user, func(r spaceRequest) (any, error) { return do(r, body) })
	}
}

func serveSpaces(w *responseWriter, r *http.Request, user string, do func(spaceRequest) (any, error)) error {
	issuer, _ := param(r, "issuer")
	if ofUser, _, ok := strings.Cut(user, ":"); ok && !w.user.IsEndUser() {
		issuer = cmp.Or(issuer, ofUser)
	}
	caller, err := w.store().Spaces(issuer)
	if err := cmp.Or(refuseEmptyParams(r, "issuer", "user"), err); err != nil {
		return err
	}
	answer, err := do(spaceRequest{Request: r, spaces: caller, id: r.PathValue("space"), user: user})
	if err != nil || answer == nil {
		return noContent(w, err)
	}
	w.setHeader("Cache-Control", "no-store")
	return writeJSON(w, answer)
}

// userOf returns the end user that a request names in its path or its query.
func userOf(w *responseWriter, r *http.Request) string {
	inQuery, _ := param(r, "user")
	if user := cmp.Or(r.PathValue("user"), inQuery); user != "me" {
		return user
	}
	return w.user.Name()
}

func listSpaces(r spaceRequest) (any, error) {
	limit, err := uintParam(r.Request, "limit")
	if err != nil {
		return nil, err
	}
	after, _ := param(r.Request, "after")
	return r.spaces.List(r.Context(), r.user, after, int(min(limit, spaces.MaxPage)))
}

func renameSpace(r spaceRequest, body httpwire.SpaceNameJSON) (any, error) {
	if body.Name == nil {
		return nil, fmt.Errorf("%w: give the space's new name", rest.ErrBadRequest)
	}
	return r.spaces.Rename(r.Context(), r.id, *body.Name)
}

func invite(r spaceRequest, body inviteJSON) (any, error) {
	o := rest.InvitationOptions{Role: body.Role, Code: body.Code, TTL: *cmp.Or(body.TTL, new(kv.TTL)), Uses: *cmp.Or(body.Uses, new(int))}
	switch {
	case body.TTL != nil && o.TTL == "":
		return nil, fmt.Errorf("%w: ttl is empty: give a time such as 7d, or leave it out", rest.ErrBadRequest)
	case body.Uses != nil && o.Uses == 0:
		return nil, fmt.Errorf("%w: uses is 0: give at least 1, or leave it out", rest.ErrBadRequest)
	}
	return r.spaces.Invite(r.Context(), r.id, o)
}

func answerLostSpace(w *responseWriter, r *http.Request) error {
	var body lostSpaceJSON
	if err := readJSON(w, r, maxLostSpaceBytes, true, &body); err != nil {
		return err
	}
	return serveSpaces(w, r, "", func(r spaceRequest) (any, error) {
		do := r.spaces.CheckLost
		if body.Recovers {
			do = r.spaces.Recover
		}
		verdict, err := do(r.Context(), r.id, body.LostSpace)
		return lost.Answer{Verdict: verdict}, err
	})
}

func eraseUser(w *responseWriter, r *http.Request) error {
	erased, err := w.store().EraseUser(r.Context(), userOf(w, r))
	if err != nil {
		return err
	}
	return writeJSON(w, erased)
}

// checkRight checks the right of a request. If only another node knows the user's spaces, it changes the route to one that
// forwards. It returns the right whose loss must end the request here.
func (s *Server) checkRight(w *responseWriter, r *http.Request, rt *route, right access.Right) (access.Right, error) {
	if !w.user.IsEndUser() {
		return right, w.user.Check(right)
	}
	if !w.user.MayNeedMembers(right) {
		err := w.user.Authorize(r.Context(), right)
		if errors.Is(err, access.ErrForbidden) && spaces.PrefixOf(keyOf(r)) != "" { // a device would block its attachment
			err = cmp.Or(s.config.Users.Spaces().ConfirmSettings(), err)
		}
		return right, err
	}
	if key := keyOf(r); key != "" && rt.selects == nil {
		right = s.rightForKey(w, r, rt, key) // a removal must also end the transfer of an attachment
	}
	if s.replica != nil && w.user.MayNeedMembers(right) {
		rt.handle = s.replica.forSpaces(r, *rt)
		return anyLogin(), nil
	}
	err := w.user.Authorize(r.Context(), right)
	if errors.Is(err, access.ErrForbidden) && rt.verb == gateway.Delete && s.gateway.IsContentTable(r.PathValue("table")) {
		// The owner of a space may also delete the files of other members.
		if asOwner := gateway.Erase.RightForKeys(r.PathValue("table"), keyOf(r)); w.user.Check(asOwner) == nil {
			return asOwner, nil
		}
	}
	if errors.Is(err, kv.ErrNotReady) && !s.gateway.Ready() {
		rt.handle = refusing(err) // for the case that dispatch finds no peer
		return anyLogin(), nil
	}
	return right, err
}

func (s *Server) rightForKey(w *responseWriter, r *http.Request, rt *route, key string) access.Right {
	if rt.verb == gateway.Put {
		return s.gateway.As(w.user).RightToPut(r.PathValue("table"), key)
	}
	return rt.verb.RightForKeys(r.PathValue("table"), key)
}

// forSpaces returns the handler of a request that may need the members of spaces or the holders of records, which a replica does not know.
func (s *replicaServer) forSpaces(r *http.Request, rt route) handler {
	forward := s.forwarding(rt.verb, rt)
	isWrite := rt.verb == gateway.Put || rt.verb == gateway.Delete
	isBatch := r.Method == http.MethodPost && (isWrite || rt.verb == gateway.GetMany)
	switch {
	case rt.verb == gateway.Table:
		return rt.handle
	case !isBatch:
		return forward
	case isWrite && s.device != nil:
		forward = s.afterPending(rt.verb, forward) // the batch may also have keys outside spaces
	}
	return ifBatchInSpaces(forward, rt.handle)
}

// ifBatchInSpaces chooses a handler by whether a key in the body may belong to a space, or to a record.
func ifBatchInSpaces(then, otherwise handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		body, err := readBody(w, r, httpwire.MaxBatchBytes, rest.ErrRequestTooLarge)
		if err != nil {
			return err
		}
		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		keys, isUnderstood := keysOfBody(body)
		if !isUnderstood || len(keys) > 0 && w.user.MayNeedMembers(gateway.Put.RightForKeys(r.PathValue("table"), keys...)) {
			return then(w, r)
		}
		return otherwise(w, r)
	}
}
