package sharding

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
)

// surveyReplies answers each call with the next survey.
type surveyReplies struct {
	strong.Caller

	surveys []*multiraft.Survey
}

func (r *surveyReplies) Call(context.Context, strong.Call) strong.Reply {
	next := r.surveys[0]
	r.surveys = r.surveys[1:]
	return strong.Reply{Survey: next}
}

func TestADelayedSurveyLeavesTheNewerMap(t *testing.T) {
	t.Parallel()
	var surveys []*multiraft.Survey
	for _, number := range []uint64{2, 1, 3} {
		s := multiraft.NewSurvey(number, 0)
		s.Inventories = []*multiraft.Inventory{{Round: number}}
		surveys = append(surveys, s)
	}
	c := New(Config{Node: &surveyReplies{surveys: surveys}}, nil, nil)
	for _, want := range []uint64{2, 2, 3} {
		m, err := c.survey(t.Context(), 0, multiraft.Command{})
		require.NoError(t, err)
		require.Equal(t, want, m.nodes[0].Round)
		require.Same(t, m, c.shards.Load())
	}
}
