package rest

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

// CountedJSON is a kv.Counted in JSON.
type CountedJSON struct {
	WrittenJSON

	// Number is a string: it may have more digits than a number in JavaScript keeps.
	Number int64 `json:"number,string"`
}

// NewCountedJSON encodes the outcome of counting at a key.
func NewCountedJSON(key string, c kv.Counted) CountedJSON {
	return CountedJSON{WrittenJSON: NewWrittenJSON([]string{key}, c.Written, false), Number: c.Number}
}

// update is what a request for a verb of kv.Updater asks for.
type update struct {
	table, key string
	opts       []kv.WriteOption
	previous   bool
}

// updateOf reads a request that says everything in its query.
func updateOf(r *http.Request) (u update, err error) {
	if !hasParam(r, "key") {
		return u, fmt.Errorf("%w: name the key in the query, as in ?key=visits", ErrBadRequest)
	}
	u = update{table: r.PathValue("table"), key: keyOf(r)}
	if u.opts, err = optionsOf(r); err != nil {
		return u, err
	}
	u.previous, err = boolParam(r, "previous")
	return u, err
}

// incr adds to the number at a key.
func (s *Server) incr(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	by := int64(1)
	if query := r.URL.Query(); query.Has("by") {
		if by, err = strconv.ParseInt(query.Get("by"), 10, 64); err != nil {
			return fmt.Errorf("%w: by is a whole number of 64 bits, not %.40q", ErrBadRequest, query.Get("by"))
		}
	}
	counted, err := w.store().Incr(r.Context(), u.table, u.key, by, u.opts...)
	if err != nil {
		return err
	}
	setWrittenHeaders(w, counted.Written)
	return writeJSON(w, CountedJSON{WrittenJSON: NewWrittenJSON([]string{u.key}, counted.Written, u.previous), Number: counted.Number})
}

// expire lets a key end after a time.
func (s *Server) expire(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	ttl, err := ttlParam(r)
	if err != nil {
		return err
	}
	written, err := w.store().Expire(r.Context(), u.table, u.key, ttl, u.opts...)
	if err != nil {
		return err
	}
	return writeWritten(w, u.key, written, u.previous)
}

// persist lets a key stay for good.
func (s *Server) persist(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	written, err := w.store().Persist(r.Context(), u.table, u.key, u.opts...)
	if err != nil {
		return err
	}
	return writeWritten(w, u.key, written, u.previous)
}
