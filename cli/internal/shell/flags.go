package shell

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// WithExamples attaches examples to a command's help. They are stored in CustomHelpTemplate, which
// is otherwise unused: package cli renders the help itself, because urfave/cli wraps lines only if
// its global variables are changed.
func WithExamples(c *cli.Command, lines ...string) *cli.Command {
	c.CustomHelpTemplate = strings.Join(lines, "\n")
	return c
}

// Sentences for the help of commands that list things, describing their JSON output.
const (
	JSONArray = "With --output json it prints one array."
	JSONLines = "With --output json it prints one object per line."
)

// Descriptions of the values of --ack and of a time to live.
const (
	AckLevels = kinds.AckLevels
	TTLValues = kinds.TTLValues
)

// StorageFlagValue returns the value of --storage, which may be spelled `disk` or `disc`.
func StorageFlagValue(c *cli.Context) kv.Storage { return kv.Storage(c.String("storage")).Canonical() }

// ForceFlag returns the flag that allows overwriting a file.
func ForceFlag() cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "overwrite the file if it exists"}
}

// WithReadFlags appends the flags that control reads from strong tables.
func WithReadFlags(flags ...cli.Flag) []cli.Flag {
	return append(flags,
		&cli.StringFlag{
			Name:        "read",
			Usage:       "read `MODE` for strong tables: majority (linearizable) or local (the node's own replica, which may be stale)",
			DefaultText: "majority",
		},
		&cli.Uint64Flag{Name: "at-least", Usage: "strong tables only: wait until the node has this `VERSION`", DefaultText: "any"},
	)
}

// MergeFlag returns the flag that chooses a table's merge mode.
func MergeFlag(byDefault string) cli.Flag {
	return &cli.StringFlag{
		Name: "merge", DefaultText: byDefault,
		Usage: "merge `MODE`. three-way calls the handler for each concurrent edit, with the value that its client read. siblings calls it " +
			"once, with all siblings. whole is three-way for Redis tables, with whole hashes, sets and counters",
		Action: func(_ *cli.Context, mode string) error {
			if mode != string(kv.MergeThreeWay) && mode != string(kv.MergeSiblings) && mode != string(kv.MergeWhole) {
				return Usagef("--merge must be three-way or siblings, or whole for a Redis table, not %s", Quoted(mode))
			}
			return nil
		},
	}
}

// IdempotencyKeyName is the name of the flag that [IdempotencyKeyFlag] returns.
const IdempotencyKeyName = "idempotency-key"

// IdempotencyKeyFlag returns the flag that makes a write safe to retry.
func IdempotencyKeyFlag() cli.Flag {
	return &cli.StringFlag{
		Name: IdempotencyKeyName,
		Usage: "a unique `NAME` for this write, so that it is applied only once if you repeat it. A strong table remembers the name for an " +
			"hour. A three-way table remembers that of a put or del for ten minutes. Eventual tables refuse it for incr and call",
	}
}

// RepeatedFlag returns a flag that may be given several times. Unlike a cli.StringSliceFlag, it
// neither splits its values at commas nor trims them, so they can be keys.
func RepeatedFlag(name, usage string) cli.Flag {
	return &cli.GenericFlag{Name: name, Usage: usage, Value: new(repeated)}
}

// RepeatedValues returns the values of a [RepeatedFlag], in the order given.
func RepeatedValues(c *cli.Context, name string) []string {
	if values, ok := c.Generic(name).(*repeated); ok {
		return *values
	}
	return nil
}

// IsRepeatable reports whether a flag collects all its values.
func IsRepeatable(flag cli.Flag) bool {
	if generic, ok := flag.(*cli.GenericFlag); ok {
		_, ok = generic.Value.(*repeated)
		return ok
	}
	_, ok := flag.(*cli.StringSliceFlag)
	return ok
}

// repeated is the value of a RepeatedFlag.
type repeated []string

func (r *repeated) String() string { return JoinList(*r) }

func (r *repeated) Set(value string) error {
	*r = append(*r, value)
	return nil
}

// Visible returns the flags that are not hidden.
func Visible(flags []cli.Flag) (shown []cli.DocGenerationFlag) {
	for _, flag := range (&cli.Command{Flags: flags}).VisibleFlags() {
		if documented, ok := flag.(cli.DocGenerationFlag); ok {
			shown = append(shown, documented)
		}
	}
	return shown
}

// PlaceholderOf returns the name of a flag's value, which its usage puts in backquotes. It is ""
// for a boolean flag.
func PlaceholderOf(flag cli.DocGenerationFlag) string {
	if !flag.TakesValue() {
		return ""
	}
	_, after, _ := strings.Cut(flag.GetUsage(), "`")
	name, _, _ := strings.Cut(after, "`")
	return cmp.Or(name, "VALUE")
}

// CheckValue validates a flag's value, with clearer errors than those of package flag.
func CheckValue(flag cli.Flag, name, value string) error {
	switch flag := flag.(type) {
	case *cli.StringFlag:
		if value == "" && flag.Value != "" {
			return Usagef("--%s is empty: omit it to use %q", name, flag.Value)
		}
	case *cli.BoolFlag:
		if _, err := strconv.ParseBool(value); err != nil && value != "" {
			return Usagef("--%s takes no value: remove %s", name, Quoted("="+value))
		}
	case *cli.Float64Flag:
		if _, err := strconv.ParseFloat(value, 64); err != nil {
			return Usagef("--%s %s is not a number", name, Quoted(value))
		}
	case *cli.GenericFlag:
		return checkQuantity(flag, name, value)
	case *cli.IntFlag, *cli.Uint64Flag:
		if _, err := strconv.ParseUint(value, 10, 63); err != nil {
			return Usagef("--%s %s is not a non-negative integer", name, Quoted(value))
		}
	}
	return nil
}

// EmptyFlag returns the error for a flag whose value must not be empty.
func EmptyFlag(name string) error {
	return Usagef("--%s is empty, perhaps because a shell variable is not set: give a value, or omit the flag", name)
}

// quantity is the value of a flag that accepts a unit. Its String is a plain number, or a duration as
// Go writes it, so the getters of cli.Context read it like the value of a built-in flag.
type quantity struct {
	value any
	// parse converts the flag's text. Its error is printed directly after that text, so it reads
	// like "lacks a unit".
	parse func(text string) (any, error)
}

func (q *quantity) Get() any { return q.value }

func (q *quantity) String() string { return fmt.Sprint(q.value) }

func (q *quantity) Set(text string) (err error) {
	q.value, err = q.parse(text)
	return err
}

// AcceptUnits applies [WithUnits] to each flag in place, and returns the slice.
func AcceptUnits(flags []cli.Flag) []cli.Flag {
	for i, flag := range flags {
		flags[i] = WithUnits(flag)
	}
	return flags
}

// WithUnits lets a flag for a duration or a size accept 7d or 64MB. It returns other flags unchanged.
// A flag is for a size if its usage calls the value BYTES.
func WithUnits(flag cli.Flag) cli.Flag {
	var q quantity
	switch f := flag.(type) {
	case *cli.DurationFlag:
		q = quantity{f.Value, parseDurationFlag}
	case *cli.Uint64Flag:
		if PlaceholderOf(f) == "BYTES" {
			q = quantity{f.Value, parseSizeFlag}
		}
	case *cli.IntFlag:
		if PlaceholderOf(f) == "BYTES" {
			q = quantity{f.Value, parseSizeFlag}
		} else if f.Name == "days" {
			q = quantity{f.Value, parseDaysFlag}
		}
	case *cli.Float64Flag:
		if f.Name == "minutes" {
			q = quantity{f.Value, parseMinutesFlag}
		}
	}
	plain, ok := flag.(cli.DocGenerationFlag)
	if !ok || q.parse == nil {
		return flag
	}
	return &cli.GenericFlag{
		Name: flag.Names()[0], Aliases: flag.Names()[1:], Usage: plain.GetUsage(), EnvVars: plain.GetEnvVars(),
		DefaultText: plain.GetDefaultText(), Hidden: len(Visible([]cli.Flag{flag})) == 0, Value: &q,
	}
}

func checkQuantity(flag *cli.GenericFlag, name, text string) error {
	if q, ok := flag.Value.(*quantity); ok {
		if _, err := q.parse(text); err != nil {
			return Usagef("--%s %s %s", name, Quoted(text), err)
		}
	}
	return nil
}

func parseDurationFlag(text string) (any, error) {
	d, err := units.ParseDuration(text)
	if _, notNumber := strconv.ParseFloat(text, 64); err != nil && notNumber == nil {
		return d, fmt.Errorf("lacks a unit: write \"%ss\" for seconds", text)
	}
	return d, err
}

// parseSizeFlag parses a size such as 64MB. A number without a unit is read as package flag would
// read it.
func parseSizeFlag(text string) (any, error) {
	n, err := units.ParseBytes(text)
	if bare, notBare := strconv.ParseInt(text, 0, 64); err == nil && notBare == nil {
		return bare, nil
	}
	return n, err
}

func parseDaysFlag(text string) (any, error) {
	if n, err := strconv.ParseUint(text, 0, 31); err == nil {
		return n, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil || d%units.Day != 0 {
		return 0, errors.New("is not a whole number of days, such as 90 or 90d")
	}
	return int64(d / units.Day), nil
}

func parseMinutesFlag(text string) (any, error) {
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		return n, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil {
		return 0, errors.New("is neither a number of minutes nor a duration such as 90s")
	}
	return float64(d) / float64(time.Minute), nil
}
