package cli_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/rest"
)

func configWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kvnode.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// shownConfig returns the values that config show prints, and their sources.
func shownConfig(t *testing.T, args ...string) (values map[string]any, sources map[string]string) {
	t.Helper()
	out, said, code := run(t, append([]string{"config", "show", "--output", "json"}, args...))
	require.Zero(t, code, said)
	var settings []struct {
		Name, Source string
		Value        any
	}
	require.NoError(t, json.Unmarshal([]byte(out), &settings))
	values, sources = map[string]any{}, map[string]string{}
	for _, s := range settings {
		values[s.Name], sources[s.Name] = s.Value, s.Source
	}
	return values, sources
}

func TestConfigTakesFlagsOverTheEnvironmentOverTheFile(t *testing.T) {
	t.Setenv("KVNODE_CONFIG", configWith(t, "name: file\ndata: d\ncluster: file\njoin: [file:1]\nready-wait: 9s\nforget-on-leave: yes\nopen-metrics: true\n"))
	for name, value := range map[string]string{"NAME": "env", "CLUSTER": "env", "JOIN": "env:1", "READY_WAIT": "", "FORGET_ON_LEAVE": "", "OPEN_METRICS": "false"} {
		t.Setenv("KVNODE_"+name, value)
	}
	values, sources := shownConfig(t, "--name", "flag", "--join", "flag:1")
	for name, want := range map[string][2]any{
		"name": {"flag", "flag"}, "join": {[]any{"flag:1"}, "flag"}, "cluster": {"env", "environment"}, "open-metrics": {false, "environment"},
		"ready-wait": {"9s", "file"}, "forget-on-leave": {true, "file"}, "storage": {"disc", "default"},
	} {
		require.Equal(t, want, [2]any{values[name], sources[name]}, name)
	}
}

func TestConfigTurnsTheConsoleOff(t *testing.T) {
	t.Parallel()
	file := configWith(t, "console: false\n")
	for want, lines := range map[bool][][]string{
		true:  {{}, {"--config", file, "--console"}},
		false: {{"--console=false"}, {"--config", file}, {"--config", file, "--follow", "127.0.0.1:34000"}},
	} {
		for _, args := range lines {
			values, _ := shownConfig(t, args...)
			require.Equal(t, want, values["console"], args)
		}
	}
}

func TestConfigFileTakesTheDefaultsAsTheyAreShown(t *testing.T) {
	t.Parallel()
	defaults, _ := shownConfig(t, "--storage", "memory")
	given := maps.Clone(defaults)
	maps.DeleteFunc(given, func(_ string, value any) bool { return value == "" })
	text, err := json.Marshal(given)
	require.NoError(t, err)
	for _, text := range []string{string(text), "", "# nothing\n", "---\n", "join:\n"} {
		values, _ := shownConfig(t, "--storage", "memory", "--config", configWith(t, text))
		require.Equal(t, defaults, values, text)
	}
}

func TestConfigFileIsReadAsPeopleSaveIt(t *testing.T) {
	t.Parallel()
	const text = "# a node\nname: 007\ncluster: 1.10 # text\ndata: here\njoin:\n  - a:1\n  - '[::1]:2'\n"
	for _, saved := range []string{
		text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00",
		"%YAML 1.2\n---\n" + text + "...\n", "name:\t\"007\"\ncluster: 1.10\ndata: >\n  ./here\njoin: a:1, [::1]:2",
	} {
		path := configWith(t, saved)
		values, _ := shownConfig(t, "--config", path)
		require.Subset(t, values, map[string]any{
			"name": "007", "cluster": "1.10", "data": filepath.Join(filepath.Dir(path), "here"), "join": []any{"a:1", "[::1]:2"},
		}, saved)
	}
}

func TestConfigFileErrorsShowTheirPosition(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for text, want := range map[string]string{
		"name: a\r\nready_wait: 3s":  ":2:1: unknown setting \"ready_wait\": did you mean ready-wait?\n        2 | ready_wait: 3s\n          | ^\n",
		"ready-wait: 3":              "lacks a unit: write \"3s\" for seconds\n        1 | ready-wait: 3\n          |             ^\n",
		"join:\n  - a:1\n  - b\n":    `:3:5: join "b": use host:port`,
		"name: a\nname: b":           `:2:1: mapping key "name" already defined`,
		"name: a\n---\nname: b":      "second document",
		"name: [a, b]":               ":1:7: name takes a plain value",
		"name: &x a":                 "name takes a plain value",
		"name: 'a":                   ":1:7: ",
		"users:\nname: a":            "users has no value",
		"open-metrics: perhaps":      "open-metrics must be true or false",
		"max-connections: 0":         "use a positive number",
		"data: ~/kvnode":             "write the full path",
		"users: ''":                  "users has no value",
		"http: -":                    "put the value in quotes",
		"route: [::1]:6222":          "put the value in quotes",
		"name:a\ndata: x":            "a colon and a space",
		"name:\u00a0a\ndata: x":      "no-break space",
		"join:\n\t- a:1":             "not with tabs",
		"nats_url: ann:secret@a:1":   "1 | nats_url: xxxxx@a:1",
		strings.Repeat("- ", 2000):   "list items",
		"name=a":                     ":1: write one setting per line",
		"data: caf\xe9":              "UTF-8",
		"tls-cert: a.crt":            "with its key, --tls-key",
		"nats-tls-first: true":       "with an external NATS",
		"nats-ca: ca.crt":            "with an external NATS",
		"allow-host: a.example:1":    "a DNS name without a scheme or a port",
		"shutdown-delay: -1s":        "a duration such as 5s",
		"allow-origin: app":          "a scheme and a host",
		"name: a\nroute: ':1'":       ":2:8: route ",
		"join: a:1":                  "--data DIRECTORY, or with --storage memory",
		strings.Repeat("[", 2000):    "brackets",
		strings.Repeat("#\n", 40000): "more than 64 KiB",
	} {
		_, said, code := run(t, []string{"config", "show", "--config", configWith(t, text)})
		require.Equal(t, rest.ExitError, code, said)
		require.Contains(t, said, want)
	}
}

func TestConfigShowsNoSecret(t *testing.T) {
	const url = "nats://ann:hunter2@a:1,tls://hunter2@b:1"
	values, _ := shownConfig(t, "--storage", "memory", "--nats-url-file", configWith(t, url+"\r\n"))
	require.Equal(t, "nats://xxxxx@a:1,tls://xxxxx@b:1", values["nats-url"])
	for _, text := range []string{
		"nats-url: " + url, "nats-url: ann:hunter2,/@x@a:1", "nats_url: " + url, "nats-url: '" + url, "nats-url: [" + url + "]", "join: " + url,
		"nats-url: " + url + "\nname: [", "cluster-secret: hunter2", "hunter2", "name: a\n" + url,
	} {
		out, said, _ := run(t, []string{"config", "show", "--config", configWith(t, text)})
		require.NotEmpty(t, out+said)
		require.NotContains(t, out+said, "hunter2")
	}
	t.Setenv("KVNODE_NATS_URL", url)
	help, _, _ := run(t, []string{"start", "--help"})
	require.NotContains(t, help, "hunter2")
}

func FuzzConfigFile(f *testing.F) {
	f.Add("name: a\njoin:\n  - a:1\n")
	f.Add("{name: &a 'b', ? data : !!str *a, http: |\n x}\n---\n")
	f.Fuzz(func(t *testing.T, text string) {
		out, said, code := run(t, []string{"config", "show", "--config", configWith(t, text)})
		require.Contains(t, []int{rest.ExitDone, rest.ExitError}, code, said)
		require.NotContains(t, out+said, "\x1b")
	})
}

func TestConfigShowsTheValuesThatApply(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"--max-memory 512MiB":                         `late-bytes +4194304 +default: 1/128 of --max-memory`,
		"--max-memory 16GiB":                          `late-bytes +67108864 +default`,
		"--max-memory none":                           `late-bytes +67108864 +default`,
		"--max-memory 512MiB --late-bytes 64MiB":      `late-bytes +67108864 +flag`,
		"--max-memory 256MiB --max-connections 50000": `max-connections +\d{1,4} +flag, given as 50000: .+`,
		"--max-memory 256MiB --max-connections 50":    `max-connections +50 +flag`,
		"--max-memory 1GiB --storage memory":          `content-max-bytes +536870912 +default: half of --max-memory.+`,
		"--max-memory 4GiB --storage memory":          `content-max-bytes +1073741824 +default: .+`,
		"--data here":                                 `content-max-bytes +automatic +default: the free space.+`,
		"--name a":                                    `history-bytes +automatic +default: 256 MiB plus .+`,
		"--name a-0-84 --slots from-name":             `slots +0-84 +flag, given as from-name: .+`,
		"--route 127.0.0.1:6300":                      `advertise +127.0.0.1:6300 +default: the same as --route`,
		"--route 127.0.0.1:0":                         `advertise +automatic +default: .+`,
	} {
		out, said, code := run(t, strings.Fields("config show "+line))
		require.Zero(t, code, said)
		require.Regexp(t, `(?m)^`+want+`$`, out, line)
	}
	values, _ := shownConfig(t, "--max-memory", "512MiB")
	require.Subset(t, values, map[string]any{"late-bytes": float64(4 << 20), "history-bytes": float64(0)})
}

func TestTheLimitOnMergeRecordsHasTwoNames(t *testing.T) {
	file := filepath.Join(t.TempDir(), "kvnode.yaml")
	show := func(inFile string, args ...string) string {
		require.NoError(t, os.WriteFile(file, []byte(inFile), 0o600))
		out, said, _ := run(t, append([]string{"config", "show", "--config", file}, args...))
		return out + said
	}
	require.Regexp(t, `history-bytes +1024 +file`, show("merge-record-bytes: 1KiB"))
	require.Contains(t, show("merge-record-bytes: 1KiB\nhistory-bytes: 2KiB"), "keep one")
	t.Setenv("KVNODE_MERGE_RECORD_BYTES", "2KiB")
	require.Regexp(t, `history-bytes +2048 +.*KVNODE_MERGE_RECORD_BYTES`, show("history-bytes: 1KiB"))
	require.Regexp(t, `history-bytes +3072 +flag`, show("", "--merge-record-bytes", "3KiB"))
}

func TestMaxMemoryIsDetectedUnlessGiven(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Setenv("GOMEMLIMIT", "")
	shown := func(args ...string) any {
		values, _ := shownConfig(t, args...)
		return values["max-memory"]
	}
	require.EqualValues(t, 512<<20, shown("--max-memory", "512MiB"))
	require.Equal(t, "none", shown("--config", configWith(t, "max-memory: none")))
	detected := shown()
	require.GreaterOrEqual(t, detected, float64(256<<20))
	t.Setenv("KVNODE_MAX_MEMORY", "1GiB")
	require.EqualValues(t, 1<<30, shown())
	require.Equal(t, detected, shown("--max-memory", "auto"))
	require.Equal(t, detected, shown("--max-memory", "AUTO"))
	for soft, want := range map[string]any{"200MiB": 300 << 20, "20MiB": 256 << 20, "off": detected, "1000TiB": detected} {
		t.Setenv("GOMEMLIMIT", soft)
		require.EqualValues(t, want, shown("--max-memory", "auto"), soft)
		require.EqualValues(t, 1<<30, shown(), soft)
	}
	for _, a := range []attempt{
		{"config show --max-memory 256MB", rest.ExitUsage, "is only 244MiB, because MB counts in powers of 1000: use at least 256MiB"},
		{"config show --max-memory 512", rest.ExitUsage, "is only 512 bytes"},
		{"config show --max-memory 128m", rest.ExitUsage, "is too little"},
		{"config show --max-memory 50%", rest.ExitUsage, "512MiB or 2GiB, auto to detect it, or none"},
		{"config show --max-memory off", rest.ExitUsage, "512MiB or 2GiB, auto to detect it, or none"},
		{"config show --max-memory 1g", rest.ExitUsage, "write 1GiB"},
		{"config show --max-memory 512M", rest.ExitUsage, "write 512MiB"},
		{"config show --max-memory 0", rest.ExitUsage, "or none for no limit"},
		{"config show --max-memory 2G", rest.ExitUsage, "is ambiguous"},
		{"config show --max-memory 2GiB --follow 127.0.0.1:1", rest.ExitUsage, "--max-bytes"},
	} {
		t.Run(a.line, a.check)
	}
}
