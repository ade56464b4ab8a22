package abitest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// isUnknown recognises the answer of a probe that lacks a command.
func isUnknown(v plugins.Verdict) bool {
	return v.Kind == plugins.Failed && strings.HasPrefix(v.Message, "unknown command")
}

// overlapCases report their values as overlaps.
func overlapCases() []testCase {
	report := func(name, value string, listed int, places ...string) testCase {
		in := plugins.Input{Key: []byte("overlaps:" + value)}
		for i, place := range places {
			in.Versions = append(in.Versions, plugins.Version{Value: []byte(place), Time: uint64(i)})
		}
		want := plugins.Verdict{Kind: plugins.Set, Value: []byte(value), Overlaps: places[:listed], NumOverlaps: len(places)}
		return testCase{name: "overlaps: " + name, in: in, want: want, lacks: isUnknown}
	}
	many := func(bytes int) []string {
		places := make([]string, 256)
		for i := range places {
			places[i] = fmt.Sprintf("/ä%0*d", bytes-len("/ä"), i)
		}
		return places
	}
	failed := report("and then an error", "error", 2, "/a", "/b")
	failed.want = plugins.Verdict{Kind: plugins.Failed, Message: "error"}
	return []testCase{
		report("places", "plum", 3, "/items/0", "12", "/käse"),
		report("the whole document, and an empty value", "", 2, "", ""),
		report("a list of exactly 4 KiB", "plum", abi.MaxOverlapBytes/32, many(31)...),
		report("a place that is cut at 4 KiB", "plum", abi.MaxOverlapBytes/17, many(16)...),
		report("no place that fits", "plum", 0, strings.Repeat("x", 5000), strings.Repeat("y", 5000)),
		failed,
		{name: "overlaps: none in the next call", in: two("set:plum"), want: plugins.Verdict{Kind: plugins.Set, Value: []byte("plum")}},
	}
}

// configCases ask for the configuration back.
func configCases() []testCase {
	back := func(name, config string, in plugins.Input) testCase {
		in.Config = []byte(config)
		return testCase{name: "config: " + name, in: in, want: plugins.Verdict{Kind: plugins.Set, Value: in.Config}}
	}
	return []testCase{
		back("text", `{"/käse":"sum"}`, two("config")),
		back("16 KiB", strings.Repeat("c", abi.MaxConfigBytes), two("config")),
		back("in a large frame", "sum", sized("config", 2*abi.InitialFrameBytes)),
		back("none", "", two("config")),
	}
}

// checkConfig makes the checks of handler configuration.
func (s *suite) checkConfig(ctx context.Context, probe *plugins.Module) ([]Check, error) {
	if !probe.Info().Configurable {
		return []Check{{Name: "config", Unsupported: true}}, nil
	}
	checks, err := s.run(ctx, configCases())
	if err != nil {
		return checks, err
	}
	for _, c := range []struct{ name, config, reason string }{
		{"accepted", "sum", ""},
		{"refused", "!no käse", "no käse"},
		{"16 KiB", strings.Repeat("c", abi.MaxConfigBytes), ""},
	} {
		check := Check{Name: "check_config: " + c.name}
		switch err := probe.CheckConfig(ctx, []byte(c.config)); {
		case err != nil && !errors.Is(err, plugins.ErrHandlerConfig):
			return checks, fmt.Errorf("%s: %w", check.Name, err)
		case c.reason == "" && err != nil:
			check.Failure = err.Error()
		case c.reason != "" && (err == nil || err.Error() != plugins.ErrHandlerConfig.Error()+": "+c.reason):
			check.Failure = fmt.Sprintf("the result is %v, want the reason %q", err, c.reason)
		}
		checks = append(checks, check)
	}
	return checks, nil
}
