package cli

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/units"
)

// quantity is the value of a flag that accepts a unit. Its String is a plain number, or a duration as
// Go writes it, so the getters of cli.Context read it like the value of a built-in flag.
type quantity struct {
	value any
	// parse returns an error that continues a sentence which begins with the text.
	parse func(text string) (any, error)
}

func (q *quantity) Get() any       { return q.value }
func (q *quantity) String() string { return fmt.Sprint(q.value) }

func (q *quantity) Set(text string) (err error) {
	q.value, err = q.parse(text)
	return err
}

// acceptUnits replaces each flag by withUnits of it, in place, and returns the slice.
func acceptUnits(flags []cli.Flag) []cli.Flag {
	for i, flag := range flags {
		flags[i] = withUnits(flag)
	}
	return flags
}

// withUnits lets a flag for a duration or a size accept 7d or 64MB. It returns other flags unchanged.
// A flag is for a size if its usage calls the value BYTES.
func withUnits(flag cli.Flag) cli.Flag {
	var q quantity
	switch f := flag.(type) {
	case *cli.DurationFlag:
		q = quantity{f.Value, parseDurationFlag}
	case *cli.Uint64Flag:
		if placeholderOf(f) == "BYTES" {
			q = quantity{f.Value, parseSizeFlag}
		}
	case *cli.IntFlag:
		if placeholderOf(f) == "BYTES" {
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
		DefaultText: plain.GetDefaultText(), Hidden: len(visible([]cli.Flag{flag})) == 0, Value: &q,
	}
}

func checkQuantity(flag *cli.GenericFlag, name, text string) error {
	if q, ok := flag.Value.(*quantity); ok {
		if _, err := q.parse(text); err != nil {
			return usagef("--%s %s %s", name, quoted(text), err)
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

// parseSizeFlag reads a bare number as package flag does.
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
