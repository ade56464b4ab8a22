package httpserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	errNoCertificate = fmt.Errorf("%w: this node takes only clients with a certificate; 'kvnode cert create-client' makes one", access.ErrUnauthenticated)
	errAuthorization = fmt.Errorf("%w: send one header Authorization, with 'Bearer TOKEN' or 'Basic' and NAME:PASSWORD in base64", access.ErrUnauthenticated)
)

// authorize authenticates the client, checks the route's right and runs the route. If a reload
// revokes the right meanwhile, it cancels the request and closes the connection.
func (s *Server) authorize(w *responseWriter, r *http.Request, rt route) error {
	right, needsLogin := rt.need(r)
	if !needsLogin {
		return s.run(w, r, rt)
	}
	if err := s.login(w, r, rt); err != nil {
		w.hasLoginForm = hasLoginOfItsOwn(r)
		return err
	}
	right, err := s.checkRight(w, r, &rt, right)
	if err != nil {
		return rt.refused(w, r, err)
	}
	if s.config.Users == nil {
		return s.run(w, r, rt)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	if inUse := w.conn.beginUse(w.user); inUse != nil {
		defer s.connections.endUse(inUse)
	} else { // a proxy's connection should not close whenever the token of its last request expires
		w.conn.bindToUser(w.user)
	}
	w.user = rt.sessionFor(r, w.user)
	defer w.user.OnLoss(right, func(why error) {
		cancel(why)
		w.conn.end()
		w.shortenDeadline()
		if w.body.isUnread() {
			_ = w.body.Close()
			_ = w.controller.SetReadDeadline(time.Now())
		}
	})()
	err = s.run(w, r.WithContext(ctx), rt)
	if err == nil || errors.Is(err, kv.ErrNotAcknowledged) || errors.Is(err, kv.ErrOutcomeUnknown) { // never report an applied write as refused
		return err
	}
	isRead := rt.readOnly || r.Method == http.MethodGet || r.Method == http.MethodHead
	why := context.Cause(ctx)
	hasLostRight := isDenial(why) || errors.Is(why, kv.ErrNotReady) // the table of a space's members is gone
	mayBeRefused := rt.stream || isRead || w.body.isUnread() || wroteNothing(err)
	if hasLostRight && mayBeRefused {
		return why
	}
	return err
}

// sessionFor lets a request that only uploads or downloads one value outlast an end user's token. By holding back the
// end of a body, a client must not be able to read a value that is written after its token has expired.
func (rt route) sessionFor(r *http.Request, user access.Session) access.Session {
	if !rt.transfersValue || !user.IsEndUser() {
		return user
	}
	readsAfterBody := r.ContentLength != 0 && (r.Method != http.MethodPut || hasParam(r, "previous"))
	if readsAfterBody {
		return user
	}
	return user.ForTransfer()
}

// hasLoginOfItsOwn reports whether a request is from a page that logs in by itself. A challenge for a password would make
// the browser open its dialog, for example whenever the page's token has expired.
func hasLoginOfItsOwn(r *http.Request) bool {
	isTokenOfPage := r.Header.Get("Sec-Fetch-Mode") != "" && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ")
	return isTokenOfPage || r.Header.Get("X-Requested-With") != ""
}

// wroteNothing reports whether an error is that of a write that was still waiting for other nodes.
func wroteNothing(err error) bool {
	cause := rest.ProblemOf(err).Err
	return errors.Is(cause, kv.ErrNoQuorum) || errors.Is(cause, kv.ErrNotReady)
}

func isDenial(err error) bool {
	return errors.Is(err, access.ErrUnauthenticated) || errors.Is(err, access.ErrForbidden)
}

// login authenticates the client and charges the request to the user's rate limit.
func (s *Server) login(w *responseWriter, r *http.Request, rt route) (err error) {
	if s.config.RequireClientCert && !isCertified(r) {
		return errNoCertificate
	}
	var shown access.Credentials
	if s.config.Users != nil { // without users the header may be meant for a proxy
		if shown, err = credentialsOf(r); err != nil {
			return err
		}
	}
	if w.user, err = s.config.Users.Login(r.Context(), shown); err != nil {
		if shown != (access.Credentials{From: shown.From}) {
			s.clientLog.Warn("login refused", "from", shown.From, "error", err) // not the name, which may be a mistyped password
		}
		return err
	}
	if rt.unmetered && !w.user.IsEndUser() {
		return nil
	}
	return w.store().CountRequest()
}

func isCertified(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

func credentialsOf(r *http.Request) (c access.Credentials, err error) {
	c.From, _, _ = net.SplitHostPort(r.RemoteAddr)
	lines := r.Header.Values("Authorization")
	if len(lines) == 0 {
		// The certificate of a forwarded request belongs to the forwarding node, not to the client.
		if isCertified(r) && r.Header.Get(httpwire.HeaderProxied) == "" {
			c.Certified = r.TLS.VerifiedChains[0][0].Subject.CommonName
		}
		return c, nil
	}
	var ok bool
	if scheme, token, _ := strings.Cut(lines[0], " "); strings.EqualFold(scheme, "Bearer") {
		c.Token = strings.TrimSpace(token)
		ok = c.Token != ""
	} else {
		c.User, c.Password, ok = r.BasicAuth()
	}
	if !ok || len(lines) > 1 {
		return access.Credentials{}, errAuthorization
	}
	return c, nil
}

// noteDenial counts an error of package access, and sets the headers that tell the client how to
// proceed.
func (s *Server) noteDenial(w *responseWriter, err error) {
	h := w.Header()
	s.admission.CountDenial(err)
	switch {
	case errors.Is(err, access.ErrUnauthenticated):
		if !w.hasLoginForm {
			h.Add("WWW-Authenticate", `Basic realm="kvnode", charset="UTF-8"`)
		}
		h.Add("WWW-Authenticate", `Bearer realm="kvnode"`)
	case errors.Is(err, access.ErrTooManyRequests):
		h.Set("Retry-After", retryAfter(err))
	}
}
