package rest

import (
	"context"
	"log/slog"
	"sync/atomic"

	"golang.org/x/time/rate"
)

// logBurst lines about clients are logged at once, and then one a second.
const logBurst = 20

// rateLimitedHandler is the log of what any stranger can cause, and must not fill a disc with.
type rateLimitedHandler struct {
	slog.Handler

	lines   *rate.Limiter
	omitted atomic.Int64
}

func newRateLimitedLogger(log *slog.Logger) *slog.Logger {
	return slog.New(&rateLimitedHandler{Handler: log.Handler(), lines: rate.NewLimiter(1, logBurst)})
}

// Handle implements slog.Handler. A line says how many were left out before it.
func (s *rateLimitedHandler) Handle(ctx context.Context, line slog.Record) error {
	if !s.lines.AllowN(line.Time, 1) {
		s.omitted.Add(1)
		return nil
	}
	if n := s.omitted.Swap(0); n > 0 {
		line = line.Clone()
		line.AddAttrs(slog.Int64("omitted", n))
	}
	return s.Handler.Handle(ctx, line)
}
