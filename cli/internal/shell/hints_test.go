package shell

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

func TestNoQuorumGetsAHintOnlyIfItHasNoAdviceOfItsOwn(t *testing.T) {
	t.Parallel()
	require.Contains(t, hintFor(kv.ErrNoQuorum), "kvnode cluster health")
	require.Empty(t, hintFor(fmt.Errorf("%w: start another node", kv.ErrNoQuorum)))
}

func TestAMistakeInTheRulesIsNotBlamedOnTheExports(t *testing.T) {
	t.Parallel()
	require.Contains(t, hintFor(plugins.ErrNotModule), "exports")
	for _, badModule := range []error{plugins.ErrModule, kv.ErrBadModule} {
		for _, mistake := range []string{`in its rules, there is no rule "prosa"`, "its rules have 20000 bytes", "merge_rules: bad path"} {
			require.Contains(t, hintFor(fmt.Errorf("%w: %s", badModule, mistake)), "correct the rules")
		}
	}
}
