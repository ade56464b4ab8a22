package cli_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/node/metrics"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/rest"
)

// generatedPage is a page of docs/generated while a test composes it.
type generatedPage struct{ strings.Builder }

// paragraph appends a block of Markdown, unless that is empty.
func (p *generatedPage) paragraph(text string) {
	if text = strings.TrimSpace(text); text != "" {
		p.WriteString(text + "\n\n")
	}
}

func (p *generatedPage) table(rows [][]string, headings ...string) {
	if len(rows) == 0 {
		return
	}
	lines := []string{"| " + strings.Join(headings, " | ") + " |", strings.Repeat("|---", len(headings)) + "|"}
	oneCell := strings.NewReplacer("|", `\|`, "\n", " ")
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = oneCell.Replace(strings.TrimSpace(cell))
		}
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |")
	}
	p.paragraph(strings.Join(lines, "\n"))
}

// check compares the page with its file, or writes that with -rewrite.
func (p *generatedPage) check(t *testing.T, name, source string) {
	t.Helper()
	path := filepath.Join("..", "docs", "generated", name)
	text := p.String() + "`make docs` generates this page from " + source + ".\n"
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	published, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, strings.Split(text, "\n"), strings.Split(string(published), "\n"),
		"%s is out of date: run `make docs`, or `go test ./cli -run %s -rewrite`", name, t.Name())
}

// plainText keeps Markdown from interpreting a text, apart from its backquotes.
func plainText(text string) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = strings.NewReplacer(`\`, `\\`, "*", `\*`, "<", `\<`, "[", `\[`).Replace(parts[i])
	}
	return strings.Join(parts, "`")
}

func TestGeneratedPageOfCommands(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	var p generatedPage
	p.paragraph("# Commands")
	p.paragraph("`kvnode help COMMAND` prints the same text. [The command line](../guides/clients.md#command-line) explains what all commands share.")
	options := regexp.MustCompile(`(?ms)^OPTIONS:\n.*^EXAMPLES:`)
	for _, command := range slices.Sorted(slices.Values(cli.Commands())) {
		help, _, code := run(t, append(strings.Fields(command), "--help"))
		require.Zero(t, code, command)
		p.paragraph("## kvnode " + command)
		if command == "start" || command == "config show" {
			p.paragraph("Its options are the [settings of a node](settings.md).")
			help = options.ReplaceAllString(help, "EXAMPLES:")
		}
		p.paragraph("```text\n" + help + "```")
	}
	p.check(t, "commands.md", "the help")
}

func TestGeneratedPageOfSettings(t *testing.T) {
	t.Parallel()
	var p generatedPage
	p.paragraph("# Settings")
	p.paragraph("Each setting is a flag of `kvnode start`, an environment variable and, without its dashes, a key of the\n" +
		"[configuration file](../operations/configuration.md). A flag overrides the variable, and the variable overrides the file.")
	var rows [][]string
	for _, s := range cli.Settings() {
		if s.Flag == "--name NAME" {
			s.Default = "the machine's name"
		}
		rows = append(rows, []string{"`" + s.Flag + "`", "`" + s.Variable + "`", s.Default, plainText(s.Meaning)})
	}
	p.table(rows, "Flag", "Variable", "Default", "Meaning")
	p.check(t, "settings.md", "the help of `kvnode start`")
}

func TestGeneratedPageOfErrors(t *testing.T) {
	t.Parallel()
	var p generatedPage
	p.paragraph("# Errors and exit codes")
	p.paragraph("## Exit codes")
	p.table(cli.ExitCodes(), "Exit code", "Meaning")
	p.paragraph("## Error codes")
	p.paragraph("The HTTP API, the clients and `--output json` report an error with one of these codes. Programs should act on the code,\n" +
		"because a message has further details and can change. In Go, `no_table` is `kv.ErrNoTable`, and so on.\n" +
		"[HTTP conventions](../reference/http.md#errors) says after which errors a write may have been applied.")
	problems := rest.Problems()
	slices.SortFunc(problems, func(a, b rest.Problem) int { return cmp.Compare(a.Code, b.Code) })
	var rows [][]string
	for _, problem := range problems {
		rows = append(rows, []string{"`" + problem.Code + "`", strconv.Itoa(problem.Status), strconv.Itoa(problem.Exit), plainText(problem.Err.Error())})
	}
	p.table(rows, "Code", "HTTP status", "Exit code", "Message")
	p.check(t, "errors.md", "the help and from `rest.Problems`")
}

func TestGeneratedPageOfMetrics(t *testing.T) {
	t.Parallel()
	var p generatedPage
	p.paragraph("# Metrics")
	p.paragraph("A node serves these at `GET /metrics`, along with the standard metrics of the Go runtime and the process. A read replica\n" +
		"has those named `kvnode_replica_*`, `kvnode_ready`, and those of HTTP, logs and certificates.\n" +
		"[Monitoring](../operations/monitoring.md) says what to alert on.")
	p.paragraph("Only the labels `table`, `plugin` and `member` have an unbounded number of values, and no label contains a key or a user\n" +
		"name. A restart within the process does not reset the counters.")
	var rows [][]string
	for _, f := range metrics.Families() {
		rows = append(rows, []string{"`" + f.Name + "`", f.Type, strings.Join(slices.Sorted(slices.Values(f.Labels)), ", "), f.Help})
	}
	p.table(rows, "Metric", "Type", "Labels", "Meaning")
	p.check(t, "metrics.md", "the definitions of the metrics")
}

// specification is the part of the OpenAPI document that the tests read. They do without an OpenAPI
// library, whose initialisation would double the cost of every command of the scripts.
type specification struct {
	Paths      map[string]pathItem `yaml:"paths"`
	Components struct {
		Parameters    map[string]apiObject `yaml:"parameters"`
		RequestBodies map[string]apiObject `yaml:"requestBodies"`
		Schemas       map[string]apiObject `yaml:"schemas"`
	} `yaml:"components"`
}

type pathItem struct {
	Parameters []apiObject `yaml:"parameters"`
	Delete     *operation  `yaml:"delete"`
	Get        *operation  `yaml:"get"`
	Head       *operation  `yaml:"head"`
	Options    *operation  `yaml:"options"`
	Patch      *operation  `yaml:"patch"`
	Post       *operation  `yaml:"post"`
	Put        *operation  `yaml:"put"`
}

type operation struct {
	ID          string      `yaml:"operationId"`
	Summary     string      `yaml:"summary"`
	Description string      `yaml:"description"`
	Parameters  []apiObject `yaml:"parameters"`
	RequestBody *apiObject  `yaml:"requestBody"`
}

// apiObject is a parameter, a request body, a media type or a schema, or a reference to one.
type apiObject struct {
	Ref         string               `yaml:"$ref"`
	Name        string               `yaml:"name"`
	In          string               `yaml:"in"`
	Description string               `yaml:"description"`
	Type        string               `yaml:"type"`
	Enum        []any                `yaml:"enum"`
	Schema      *apiObject           `yaml:"schema"`
	Content     map[string]apiObject `yaml:"content"`
	Properties  map[string]apiObject `yaml:"properties"`
}

func readSpecification(t *testing.T) (doc specification) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(httpserver.OpenAPI()), &doc))
	return doc
}

// operations returns the operations of a path by their methods.
func (item pathItem) operations() map[string]*operation {
	all := map[string]*operation{
		"DELETE": item.Delete, "GET": item.Get, "HEAD": item.Head, "OPTIONS": item.Options, "PATCH": item.Patch, "POST": item.Post, "PUT": item.Put,
	}
	maps.DeleteFunc(all, func(_ string, o *operation) bool { return o == nil })
	return all
}

// resolved follows references to the components of one kind.
func (o apiObject) resolved(components map[string]apiObject) apiObject {
	for o.Ref != "" {
		o = components[o.Ref[strings.LastIndex(o.Ref, "/")+1:]]
	}
	return o
}

func TestGeneratedPageOfRoutes(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	doc := readSpecification(t)
	var p generatedPage
	p.paragraph("# Routes")
	p.paragraph("[HTTP conventions](../reference/http.md) explains what all routes share. The [specification](../../internal/server/httpserver/openapi.yaml),\n" +
		"which every node serves at `/v1/openapi.yaml`, also has the responses and the nested fields.")
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		operations := doc.Paths[path].operations()
		for _, method := range slices.Sorted(maps.Keys(operations)) {
			o := operations[method]
			p.paragraph(fmt.Sprintf("## %s %s", method, path))
			p.paragraph(plainText(o.Summary) + ".")
			p.paragraph(plainText(o.Description))
			p.table(doc.inputsOf(doc.Paths[path], o), "Input", "In", "Meaning")
		}
	}
	p.check(t, "routes.md", "that specification")
}

// inputsOf describes the query parameters and headers of an operation, and the fields of its body.
func (doc specification) inputsOf(item pathItem, o *operation) (rows [][]string) {
	for _, ref := range slices.Concat(item.Parameters, o.Parameters) {
		if parameter := ref.resolved(doc.Components.Parameters); parameter.In != "path" {
			rows = append(rows, []string{"`" + parameter.Name + "`", parameter.In, doc.meaningOf(parameter.Description, *parameter.Schema)})
		}
	}
	if o.RequestBody == nil {
		return rows
	}
	body := o.RequestBody.resolved(doc.Components.RequestBodies)
	asJSON, ok := body.Content["application/json"]
	if !ok {
		return append(rows, []string{"raw bytes", "body", plainText(body.Description)})
	}
	fields := asJSON.Schema.resolved(doc.Components.Schemas).Properties
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		rows = append(rows, []string{"`" + name + "`", "JSON", doc.meaningOf("", fields[name])})
	}
	return rows
}

// meaningOf returns the type or the allowed values of an input, followed by its description.
func (doc specification) meaningOf(description string, schema apiObject) string {
	schema = schema.resolved(doc.Components.Schemas)
	var values []string
	for _, value := range schema.Enum {
		values = append(values, fmt.Sprintf("`%v`", value))
	}
	kind, text := cmp.Or(strings.Join(values, ", "), schema.Type), plainText(cmp.Or(description, schema.Description))
	if kind == "" || text == "" {
		return kind + text
	}
	return kind + ": " + text
}
