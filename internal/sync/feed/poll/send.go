package poll

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
)

const throttledPause = time.Second

// Send makes a device's poll, and repeats it while a rate limit refuses it, as after a large push. A refused poll has
// taken no bytes, so the feed continues at the same offset.
func Send[R any](ctx context.Context, request func() (R, error)) (R, error) {
	for {
		response, err := request()
		if !errors.Is(err, access.ErrTooManyRequests) || !wait.Sleep(ctx, throttledPause) {
			return response, err
		}
	}
}
