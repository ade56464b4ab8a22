package rediscompat_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func TestScanReturnsEveryKeyInPages(t *testing.T) {
	t.Parallel()
	forEachConsistency(t, func(t *testing.T, consistency kv.Consistency) {
		t.Helper()
		const keysPerStep = 1000
		node, steps := startNode(t, consistency), make([]step, testsize.Pick(3, 101))
		for i := range steps {
			args := []string{"MSET"}
			for j := range keysPerStep {
				args = append(args, strconv.Itoa(i*keysPerStep+j), "v")
			}
			steps[i].commands = [][]string{args}
		}
		node.play(t, 2, steps)
		c, found := node.connect(t), map[string]bool{}
		defer c.quit()
		for cursor := "00"; cursor != "0"; {
			c.send([][]string{{"SCAN", cursor}})
			page := c.read()
			if len(page.elements) == 0 {
				require.Contains(t, page.text, "UNAVAILABLE")
				continue
			}
			cursor, _ = strconv.Unquote(page.elements[0].text)
			require.Less(t, len(page.elements[1].elements), len(steps)*keysPerStep)
			for _, key := range page.elements[1].elements {
				found[key.text] = true
			}
		}
		require.Len(t, found, len(steps)*keysPerStep)
	})
}
