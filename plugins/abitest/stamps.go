package abitest

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

func hashOf(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // it cannot fail
	return h.Sum64()
}

// stampCases ask for one stamp back.
func stampCases() []testCase {
	back := func(name, place string, n int, base *plugins.Version) testCase {
		c := testCase{name: "stamps: " + name, in: two("stamp:" + place)}
		c.in.Base, c.in.Edit = base, n%2
		for i := range n {
			change := abi.Change{Place: hashOf(strconv.Itoa(i)), Value: 1<<63 + uint64(i), Kind: abi.ChangeKind(i % 3)}
			s := abi.Stamp{Change: change, Time: 1<<60 + 2, Earliest: 1<<60 + 1}
			c.in.Stamps = append(c.in.Stamps, s)
			if strconv.Itoa(i) == place {
				c.want = plugins.Verdict{Kind: plugins.Set, Value: fmt.Appendf(nil, "%d %d %d %d %d", s.Value, s.Kind, s.Time, s.Earliest, c.in.Edit)}
			}
		}
		return c
	}
	return []testCase{
		back("one", "0", 1, nil),
		back("128 after a base", "77", abi.MaxStamps, &plugins.Version{Value: []byte("base")}),
		back("of other places", "absent", 3, nil),
		back("none", "0", 0, nil),
	}
}

// checkStamps makes the checks of field stamps, if the probe exports list_changes.
func (s *suite) checkStamps(ctx context.Context, probe *plugins.Module) ([]Check, error) {
	if !probe.Info().ListsChanges {
		return nil, nil
	}
	checks, err := s.run(ctx, stampCases())
	if err != nil {
		return checks, err
	}
	for _, c := range []struct{ name, value string }{{"two", "käse"}, {"a large frame", strings.Repeat("x", abi.InitialFrameBytes)}, {"refused", ""}} {
		check := Check{Name: "list_changes: " + c.name}
		want := []abi.Change{{Place: hashOf("key"), Value: hashOf(c.value)}, {Place: hashOf("config"), Value: hashOf("base"), Kind: abi.Removed}}
		got, err := probe.ListChanges(ctx, plugins.Edit{Key: []byte("key"), Base: []byte("base"), Value: []byte(c.value), Config: []byte("config")})
		switch isRefused := errors.Is(err, plugins.ErrNotListed) && strings.HasSuffix(err.Error(), ": empty"); {
		case errors.Is(err, plugins.ErrHost):
			return checks, fmt.Errorf("%s: %w", check.Name, err)
		case c.value == "" && !isRefused:
			check.Failure = fmt.Sprintf(`the error is %v, want the reason "empty"`, err)
		case c.value != "" && !slices.Equal(got.List, want):
			check.Failure = fmt.Sprintf("the changes are %v with the error %v, want %v", got.List, err, want)
		}
		checks = append(checks, check)
	}
	return checks, nil
}
