package member

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyALastingFailureOfJobsIsAWarning(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	r := jobRunner{member: &Member{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}}}
	failure := errors.New("the module has not arrived")
	for _, step := range []struct {
		at       time.Duration
		err      error
		warnings int
	}{
		{0, failure, 0},
		{stuckInterval - 1, nil, 0},
		{stuckInterval, failure, 0},
		{2*stuckInterval - 1, failure, 0},
		{2 * stuckInterval, failure, 1},
		{2*stuckInterval + 1, failure, 1},
		{3 * stuckInterval, failure, 2},
	} {
		r.report(step.at, step.err)
		require.Equal(t, step.warnings, strings.Count(log.String(), failure.Error()), step.at)
	}
}
