// Package script runs the Lua 5.1 scripts of the Redis commands EVAL and EVALSHA, on gopher-lua.
//
// A [Runner] compiles each script once, caches it, and runs it in a pooled state. The package knows
// nothing about keys: redis.call passes each command to the caller and decodes its reply.
//
// Nothing survives a run. Scripts see the globals and libraries only through read-only proxies,
// and have no access to metatables. KEYS, ARGV and the seed of math.random are new each time.
//
// gopher-lua has no limits of its own, so each run has a budget of instructions, work and live
// memory. The libraries charge it before they allocate. The syntax tree is rewritten so that
// concatenations and tables charge it too. This stops ordinary mistakes, though not a hostile user.
// No limit depends on the clock, but a long run is given up once its command has timed out.
//
// A script can fail in two ways. A Lua error can be caught by pcall, and otherwise becomes an error
// reply, as in Redis. An exceeded limit, or a Go error from a command, aborts the run: it cannot be
// caught, and the caller must discard the script's writes.
package script

import (
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// Runner caches and runs scripts. It is safe for concurrent use.
type Runner struct {
	cache  cache
	memory *memlimit.Limit
	// running is a semaphore that bounds the number of states, and thereby their memory.
	running chan struct{}

	mu   sync.Mutex
	idle []*state
}

// NewRunner returns a Runner that creates states on demand, at most one for each processor. Its
// cache and its runs count against the memory limit, which may be nil.
func NewRunner(memory *memlimit.Limit) *Runner {
	r := &Runner{memory: memory, running: make(chan struct{}, runtime.GOMAXPROCS(0))}
	memory.Track(memlimit.Caches, r.cache.bytes.Load)
	return r
}

// Load compiles and caches a script, and returns its SHA-1 in lower-case hex. The error's text is a
// complete Redis error, unless it is kv.ErrOverloaded.
func (r *Runner) Load(source []byte) (sha string, err error) {
	p, err := r.load(source)
	if err != nil {
		return "", err
	}
	return p.sha, nil
}

// Source returns a cached script, which the caller must not modify. sha may be in either case.
func (r *Runner) Source(sha []byte) (source []byte, ok bool) {
	if p := r.cache.findSHA(sha); p != nil {
		return p.source, true
	}
	return nil, false
}

// NumCached returns the number of scripts in the cache.
func (r *Runner) NumCached() int { return r.cache.count() }

// Flush empties the cache.
func (r *Runner) Flush() { r.cache.flush() }

// Run runs a script, loading it if needed, and appends one reply to out, which may be an error
// reply. It waits while all states are in use. It does not retain source, keys or argv.
//
// call runs one command and returns its RESP2 reply, which must be valid until the next call. It may
// retain the arguments, but not the slice that lists them. It must not call Run.
//
// deadline is zero, or the time after which nobody waits for the reply.
//
// The error is a [LimitError], kv.ErrOverloaded, context.DeadlineExceeded, or one that call returned.
// The caller must then discard the script's writes, and whatever was appended to out.
func (r *Runner) Run(
	out *resp.Writer, source []byte, keys, argv [][]byte, deadline time.Time, call func(args [][]byte) ([]byte, error),
) error {
	p, err := r.load(source)
	if err != nil {
		if limit, ok := errors.AsType[LimitError](err); ok {
			return limit
		}
		if errors.Is(err, kv.ErrOverloaded) {
			return err
		}
		out.Error(err.Error())
		return nil
	}
	s := r.acquire()
	defer r.release(s)
	s.call, s.budget = call, budget{memory: r.memory, state: s, deadline: deadline}
	return s.run(out, p, keys, argv)
}

func (r *Runner) load(source []byte) (*program, error) {
	if p := r.cache.findSource(source); p != nil {
		return p, nil
	}
	size := compileBytes(source)
	if err := r.memory.TryReserve(size); err != nil {
		return nil, explainRefusal(r.memory, size, err)
	}
	defer r.memory.Release(size)
	p, err := compile(source)
	if err == nil {
		r.cache.add(p, r.memory.Scale(maxCacheBytes))
	}
	return p, err
}

func (r *Runner) acquire() *state {
	r.running <- struct{}{}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := len(r.idle) - 1
	if last < 0 {
		return newState()
	}
	s := r.idle[last]
	r.idle = r.idle[:last]
	return s
}

func (r *Runner) release(s *state) {
	s.reset()
	s.budget.release()
	r.mu.Lock()
	r.idle = append(r.idle, s)
	r.mu.Unlock()
	<-r.running
}
