package abitest

// The checks of the second probe, which has rules and a check of writes.

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins"
)

func ruleCases() []testCase {
	merge := func(name, base, want string) testCase {
		c := testCase{name: "rules: " + name, in: two("key"), want: plugins.Verdict{Kind: plugins.Set, Value: []byte(want)}}
		c.in.Versions[0].Value = []byte(`{"n":2,"items":{"ä":10}}`)
		c.in.Versions[1].Value = []byte(`{"n":3,"items":{"ä":200}}`)
		c.in.Base = &plugins.Version{Value: []byte(base)}
		return c
	}
	list := merge("the offered result", `{"items":{"a":[2]}}`, `{"items":{"a":"/items/*|/items/a|[1,2]|[2,3]|[2]|[1,2,3]|"}}`)
	list.in.Versions[0].Value = []byte(`{"items":{"a":[1,2]}}`)
	list.in.Versions[1].Value = []byte(`{"items":{"a":[2,3]}}`)
	return []testCase{
		merge("with a base", `{"n":1,"items":{"ä":5}}`, `{"n":4,"items":{"ä":"/items/*|/items/ä|10|200|5|200|"}}`),
		merge("without a base", `{"n":1,"items":{}}`, `{"n":4,"items":{"ä":"/items/*|/items/ä|10|200|-|200|"}}`),
		list,
	}
}

// checkWriteCase is a write, and the refusal that it must get, or "".
type checkWriteCase struct {
	name  string
	write writecheck.Write
	want  string
}

func checkWriteCases() []checkWriteCase {
	const before, after = `{"n":1,"ab":[{"c":2}]}`, `{"n":1,"ab":[{"c":30}],"":null}`
	user := writecheck.User{Name: "zoë", Role: "writer", Claims: []byte(`{"plan":1}`), IsEndUser: true}
	all := []checkWriteCase{
		{
			"a creation by an end user",
			writecheck.Write{Key: []byte("/x"), After: []byte(`{"n":1}`), User: user, Now: 1790000000123, Expires: plugins.MaxExpires},
			`zoë|writer|{"plan":1}|1|1790000000123|281474976710655|-|{"n":1}||-|{"n":1}|/n|-|1|`,
		},
		{"a delete", writecheck.Write{Key: []byte("/x"), Before: []byte(`{"n":1}`)}, `|||0|0|0|{"n":1}|-||{"n":1}|-|/n|1|-|`},
		{"not JSON", writecheck.Write{Key: []byte("/x"), Before: []byte("text"), After: []byte{}}, `|||0|0|0|text|||text|-|`},
		{"no change", writecheck.Write{Before: []byte(before), After: []byte(before)}, ""},
	}
	ask := func(want string, pointers ...string) {
		for _, p := range pointers {
			all = append(all, checkWriteCase{fmt.Sprintf("changed(%q)", p), writecheck.Write{Key: []byte(p), Before: []byte(before), After: []byte(after)}, want})
		}
	}
	ask(`|||0|0|0|`+before+`|`+after+`|/ab/0/c|2|30|/|-|null|/n|1|1|`, "", "/", "/ab", "/ab/0/c", "/ab/0/c/d", "/ab/*/c", "/*", "n")
	ask("", "/n", "/a", "/abc", "/ab/1", "/ab/*/d", "/ab/0/cd", "/*b")
	return all
}

func (s *suite) checkRules(ctx context.Context, probe *plugins.Module) ([]Check, error) {
	checks, err := s.run(ctx, ruleCases())
	if err != nil {
		return checks, err
	}
	for _, c := range checkWriteCases() {
		check := Check{Name: "check_write: " + c.name}
		got, err := probe.CheckWrite(ctx, c.write)
		switch trap, isTrap := errors.AsType[*plugins.Trap](err); {
		case isTrap:
			check.Failure = "it traps: " + trap.Reason
		case err != nil:
			return checks, fmt.Errorf("%s: %w", check.Name, err)
		case got.Refusal != c.want:
			check.Failure = fmt.Sprintf("the refusal is %q, want %q", got.Refusal, c.want)
		}
		checks = append(checks, check)
	}
	return checks, nil
}
