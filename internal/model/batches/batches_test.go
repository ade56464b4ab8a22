package batches_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/batches"
)

func TestFitPassesEachKeyOnceUntilOneIsTooLargeAlone(t *testing.T) {
	var passed []string
	done, err := batches.Fit(strings.Fields("a b c d e large f"), func(keys []string) error {
		if len(strings.Join(keys, "")) > 3 {
			return &backend.BatchTooLargeError{}
		}
		passed = append(passed, strings.Join(keys, ""))
		return nil
	})
	require.Error(t, err)
	require.Equal(t, 5, done)
	require.Equal(t, []string{"abc", "d", "e"}, passed)
}
