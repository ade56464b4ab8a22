package httpserver

// Go's profiles. Package net/http/pprof is not used, because importing it would also publish the
// profiles on the http.DefaultServeMux of every program that links this package.

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"runtime/pprof"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const defaultProfileSeconds, maxProfileSeconds = 10, 300

func adminRight(*http.Request) (access.Right, bool) { return access.Everywhere(access.Admin), true }

func serveProfile(w *responseWriter, r *http.Request) error {
	var profile bytes.Buffer
	seconds, err := uintParam(r, "seconds")
	switch name, isTimed := r.PathValue("profile"), hasParam(r, "seconds"); {
	case err != nil:
	case name != "cpu" && name != "heap" && name != "allocs" && name != "goroutine":
		err = reword.As(fmt.Sprintf("there is no profile %.40q: ask for cpu, heap, allocs or goroutine", name), rest.ErrNoResource)
	case isTimed && (name != "cpu" || seconds < 1 || seconds > maxProfileSeconds):
		err = fmt.Errorf("%w: seconds is only for the profile cpu, and must be from 1 to %d", rest.ErrBadRequest, maxProfileSeconds)
	case name == "cpu":
		err = profileCPU(r.Context(), &profile, time.Duration(cmp.Or(seconds, defaultProfileSeconds))*time.Second)
	default:
		err = pprof.Lookup(name).WriteTo(&profile, 0)
	}
	if err != nil {
		return err
	}
	w.setBodyHeaders("application/octet-stream", profile.Bytes())
	_, err = profile.WriteTo(w)
	return err
}

func profileCPU(ctx context.Context, profile *bytes.Buffer, duration time.Duration) error {
	if pprof.StartCPUProfile(profile) != nil {
		return reword.As("another CPU profile is being taken: try again when it has finished", kv.ErrOverloaded)
	}
	defer pprof.StopCPUProfile()
	wait.Sleep(ctx, duration)
	return ctx.Err()
}
