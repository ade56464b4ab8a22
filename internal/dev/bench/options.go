package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"
)

// options are the flags. A worker gets them as JSON.
type options struct {
	Only, Systems      string
	Rounds, Tries      int
	Duration           time.Duration
	Limit, Timeout     time.Duration
	Scale              float64
	List               bool
	JSON, Profile, Dir string
	Base               string
	Publish, From      string
	TwinsOnly          bool
	Partial            bool
	Programs           programs
}

func parseOptions(args []string, talk io.Writer) (o options, err error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(talk)
	f.StringVar(&o.Only, "only", "*", "`rows` to run, with commas and *; 'published' is what the pages need, and 'targets' what the table of targets needs; some rows run only if named, as by 'durable-*', 'strong-*', 'function-*', 'shards-*', 'resp-*', 'document-*', 'app-*', 'shop-*' or 'replica-*'")
	f.StringVar(&o.Systems, "systems", "*", "`systems` to run, with commas and *")
	f.IntVar(&o.Rounds, "rounds", 7, "how often each system is measured; slow rows have fewer rounds")
	f.IntVar(&o.Tries, "tries", 1, "how often a trial is tried until it has failed; more are for machines that stall")
	f.DurationVar(&o.Duration, "duration", time.Second, "unit of time: a round of a load takes 0.4 of it, or 0.2 if the row has no target but against NATS")
	f.DurationVar(&o.Limit, "limit", 30*time.Minute, "time after which rows get only one round")
	f.DurationVar(&o.Timeout, "timeout", 90*time.Second, "time after which one trial has failed")
	f.Float64Var(&o.Scale, "scale", 1, "`factor` for all numbers of keys; targets are checked only at 1")
	f.BoolVar(&o.List, "list", false, "list rows and systems, and run nothing")
	f.StringVar(&o.JSON, "json", "", "`file` for the results as JSON")
	f.StringVar(&o.Profile, "profile", "", "`folder` for ROW.SYSTEM.ROUND.prof, CPU profiles of the clients and the nodes in their process")
	f.StringVar(&o.Dir, "dir", "", "`folder` on the disk that the servers use (default: the temporary one)")
	f.StringVar(&o.Programs.KVNode, "kvnode", "", "`binary` of kvnode (default: built from ..)")
	f.StringVar(&o.Programs.Etcd, "etcd", "", "`binary` of etcd (default: built as go.mod has it)")
	f.StringVar(&o.Programs.Redis, "redis", "redis-server", "`binary` of Redis")
	f.StringVar(&o.Programs.NATS, "nats", "", "`binary` of the NATS server (default: built as go.mod has it)")
	f.StringVar(&o.Programs.CouchDB, "couchdb", "couchdb", "`program` that starts CouchDB")
	f.StringVar(&o.Programs.Shops, "shops", "", "`folder` with the shop's plugin as typescript.wasm, go.wasm and rust.wasm (default: built from testdata/shop)")
	f.StringVar(&o.Base, "base", "", "`folders` with the binaries kvnode and bench of other commits to compare with, with commas")
	f.BoolVar(&o.TwinsOnly, "twins-only", false, "leave out the peers, and the trials that no base has")
	f.StringVar(&o.Publish, "publish", "", "root `folder` of the repository whose pages get the figures; needs -only published, 'durable-*', 'app-*', 'shop-*' or 'document-100k-*', or -from")
	f.StringVar(&o.From, "from", "", "`file` of -json to report and publish, instead of measuring")
	f.BoolVar(&o.Partial, "partial", false, "publish even if rows have failed, are missing or were scaled; the pages say so")
	switch err := f.Parse(args); {
	case err != nil:
		return o, err
	case f.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: choose rows with -only", f.Arg(0))
	case o.Rounds < 1 || o.Tries < 1 || o.Duration <= 0 || !(o.Scale > 0):
		return o, errors.New("-rounds, -tries, -duration and -scale must be positive")
	case o.TwinsOnly && o.Base == "":
		return o, errors.New("-twins-only needs -base")
	case o.Timeout <= 2*o.idleTime():
		return o, fmt.Errorf("-duration %s needs a -timeout well above %s", o.Duration, 2*o.idleTime())
	}
	return o, checkBases(o.bases())
}

// keys scales a number of keys.
func (o options) keys(n int) int { return max(2, int(float64(n)*o.Scale)) }

// idleTime is how long idle servers may settle.
func (o options) idleTime() time.Duration { return 5 * o.Duration }

// trials returns those that the flags select.
func (o options) trials(ctx context.Context) ([]trial, error) {
	principal, againstNATS := mainTargets(), natsTargets(o)
	ofRows, err := choose(allTrials(o), "-only", o.Only, func(pattern string, t trial) bool {
		switch pattern {
		case "targets":
			return t.isNeededBy(principal) || t.isNeededBy(againstNATS)
		case publishedPattern:
			_, ok := t.asPublished()
			return ok
		}
		return matches(pattern, t.Row) && (!isOptional(t.Row) || isOptional(pattern) || o.List)
	})
	if err != nil {
		return nil, err
	}
	chosen, err := choose(ofRows, "-systems", o.Systems, func(pattern string, t trial) bool { return matches(pattern, t.System) })
	if err != nil {
		return nil, err
	}
	if strings.Contains(o.Only, publishedPattern) {
		for i, t := range chosen {
			chosen[i], _ = t.asPublished()
		}
	}
	return o.withTwins(ctx, chosen)
}

// isOptional reports whether a row, or a pattern of rows, is about one of the features beyond eventual tables.
// These rows take minutes, so only such a pattern selects them.
func isOptional(name string) bool {
	return slices.ContainsFunc([]string{durablePrefix, strongPrefix, functionPrefix, replicaPrefix, shardPrefix, respPrefix, documentPrefix, appPrefix, shopTrialPrefix}, func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// choose keeps the trials that fit a pattern of the list. A pattern that fits none is a mistake.
func choose(trials []trial, name, list string, fits func(string, trial) bool) ([]trial, error) {
	patterns := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	for _, pattern := range patterns {
		if !slices.ContainsFunc(trials, func(t trial) bool { return fits(pattern, t) }) {
			return nil, fmt.Errorf("%s %q selects nothing: -list shows the rows and their systems", name, pattern)
		}
	}
	return slices.DeleteFunc(trials, func(t trial) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return fits(pattern, t) })
	}), nil
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // a malformed pattern selects nothing, which choose reports
	return ok
}
