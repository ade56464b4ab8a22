package rest

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/access"
	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/rest/internal/plain"
)

const (
	// streamPatience is how long the client of a watch or a match may take nothing.
	streamPatience = 15 * time.Second
	// lastPatience is how long it may take nothing once the server closes: as what is cut then need not hold up the node, this is less than a node waits for requests.
	lastPatience = 500 * time.Millisecond
	// writePiece is how much of an answer has a deadline of its own.
	writePiece = 64 << 10
)

// tracked knows whether the answer has begun, gives every write its own deadline, and counts the bytes that the request holds.
type tracked struct {
	http.ResponseWriter

	server     *Server
	conn       *connection
	user       access.Session // may do nothing before the login
	controller http.ResponseController
	timeout    time.Duration
	incoming   *incoming // nil for a request without a body
	wrote      bool
	isBare     bool // the answer has no body
	isEarly    bool // the answer is whole before the request is
	held       int64
	isHurried  atomic.Bool // the server closes, or the user has lost the right
}

// begin sets the deadlines of a new request, and returns it with a body that knows what is left of it. Writers without deadlines, as in tests, go on
// without. Without a body the server reads on from the beginning, to notice that the client went away, and a deadline would end the request.
func (t *tracked) begin(r *http.Request) *http.Request {
	if _, hasArrived := t.ResponseWriter.(*plain.Writer); hasArrived {
		return r
	}
	deadline := time.Now().Add(t.timeout)
	_ = t.controller.SetWriteDeadline(deadline)
	t.isBare = r.Method == http.MethodHead
	if r.Body == nil || r.Body == http.NoBody {
		return r
	}
	_ = t.controller.SetReadDeadline(deadline)
	if r.ProtoMajor > 1 {
		return r // a stream of its own can be ended without harm
	}
	t.incoming = &incoming{body: r.Body}
	r = r.WithContext(r.Context())
	r.Body = t.incoming
	return r
}

// store returns the store as the authenticated user sees it. Before the login it refuses everything.
func (t *tracked) store() gateway.View { return t.server.gateway.As(t.user) }

// stream lifts the deadline of reading: the server reads on to notice that the client went away. A client that takes nothing is cut soon.
func (t *tracked) stream() {
	t.timeout = min(t.timeout, streamPatience)
	_ = t.controller.SetReadDeadline(time.Time{})
}

// prolong gives the next write its time.
func (t *tracked) prolong() {
	_ = t.controller.SetWriteDeadline(time.Now().Add(t.timeout))
	if t.isHurried.Load() { // looked at last: hurry may come in between
		_ = t.controller.SetWriteDeadline(time.Now().Add(lastPatience))
	}
}

// hurry lets the client take what is under way, if it does so at once.
func (t *tracked) hurry() {
	t.isHurried.Store(true)
	_ = t.controller.SetWriteDeadline(time.Now().Add(lastPatience))
}

// takeLong gives each piece of the body its time, and the work on it as much as it needs: with a deadline the server would take the client for gone.
func (t *tracked) takeLong() {
	if t.incoming == nil {
		_ = t.controller.SetReadDeadline(time.Time{})
		return
	}
	t.incoming.extend = func(hasEnded bool) {
		var deadline time.Time
		if !hasEnded {
			deadline = time.Now().Add(t.timeout)
		}
		_ = t.controller.SetReadDeadline(deadline)
	}
}

// set is Header().Set for a name in canonical form.
func (t *tracked) set(name, value string) {
	if w, ok := t.ResponseWriter.(*plain.Writer); ok {
		w.Set(name, value)
		return
	}
	t.Header()[name] = []string{value}
}

// isComplete reports whether net/http has nothing more to read of the request, or to add to the answer.
func (t *tracked) isComplete() bool { return t.wrote && !t.incoming.isLeft() && t.hasLength() }

func (t *tracked) hasLength() bool { return t.isBare || t.Header().Get("Content-Length") != "" }

func (t *tracked) WriteHeader(status int) {
	if status >= http.StatusOK {
		t.isBare = t.isBare || status == http.StatusNoContent || status == http.StatusNotModified
		t.beginAnswer()
	}
	t.prolong() // however long the work has taken
	t.ResponseWriter.WriteHeader(status)
}

// beginAnswer lets the answer go out before the whole body has come.
func (t *tracked) beginAnswer() {
	if t.wrote {
		return
	}
	t.wrote = true
	if t.incoming.isLeft() && t.hasLength() {
		t.isEarly = t.controller.EnableFullDuplex() == nil
	}
}

// Write gives the client its time for each piece.
func (t *tracked) Write(p []byte) (int, error) {
	t.beginAnswer()
	written := 0
	for {
		t.prolong()
		n, err := t.ResponseWriter.Write(p[written:min(len(p), written+writePiece)])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// Unwrap gives http.ResponseController the writer below.
func (t *tracked) Unwrap() http.ResponseWriter { return t.ResponseWriter }
