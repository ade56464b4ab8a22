package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// TxnOperands is the ArgsUsage of txn. The parser recognizes it to allow negative numbers.
const TxnOperands = "WORD..."

func (sh *commands) txnCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "txn", Usage: "run a transaction on strong tables", ArgsUsage: TxnOperands + " | --from FILE",
		Description: "A transaction is a list of conditions, a list of steps, and optionally 'else' with more " +
			"steps.\n\n" +
			"A condition is 'if TABLE KEY' followed by one of: version N, exists true, exists false, value TEXT, min " +
			"N, max N.\n\n" +
			"A step is one of: 'get TABLE KEY', 'put TABLE KEY VALUE', 'del TABLE KEY', 'incr TABLE KEY N', " +
			"'remove TABLE KEY VALUE' (as 'kvnode del --value'), 'scan TABLE FIELD VALUE' (as 'kvnode scan --index " +
			"--equal'). Each get, incr and scan prints its entries. With --from, a scan can also read a range.\n\n" +
			"If all conditions are true, the first list of steps runs. Otherwise the steps after 'else' run, and the " +
			"exit code is 4.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "read the transaction from this `FILE`, in the JSON format of POST /v1/txn; '-' for stdin"},
			shell.IdempotencyKeyFlag(),
		},
		Action: sh.txn,
	}, "kvnode txn if bank anna min 30 incr bank anna -30 incr bank bob 30", "kvnode txn if seats 7a exists false put seats 7a anna else get seats 7a")
}

func (sh *commands) txn(c *cli.Context) error {
	t, err := sh.txnOf(c)
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		result, err := client.Txn(ctx, t)
		if err != nil {
			return &shell.InTablesError{Tables: shell.TablesOf(t), Err: fmt.Errorf("transaction: %w", err)}
		}
		if err := sh.showTxn(c, t, result); err != nil || result.Succeeded {
			return err
		}
		return cli.Exit("a condition is not met", rest.ExitConflict)
	})
}

// showTxn prints the entries that a transaction has read, in the order of its steps.
func (sh *commands) showTxn(c *cli.Context, t kv.Txn, result kv.TxnResult) (err error) {
	if c.String("output") == "json" {
		return sh.ShowLine(httpwire.NewTxnResultJSON(result))
	}
	printer, steps := sh.newEntryPrinter(c), t.Then
	if !result.Succeeded {
		steps = t.Else
	}
	for _, step := range steps {
		var entries []kv.Entry
		switch {
		case step.Op == kv.OpScan && len(result.Pages) > 0:
			sh.notePage(step, result.Pages[0])
			entries, result.Pages = result.Pages[0].Entries, result.Pages[1:]
		case (step.Op == kv.OpGet || step.Op == kv.OpIncr) && len(result.Entries) > 0:
			entries, result.Entries = result.Entries[:1], result.Entries[1:]
		}
		printer.keysOnly = step.Query.KeysOnly
		for i := 0; err == nil && i < len(entries); i++ {
			err = printer.add(entries[i])
		}
	}
	return errors.Join(err, printer.table.Flush())
}

// notePage says what the entries of a scan step do not show.
func (sh *commands) notePage(step kv.Step, page kv.Page) {
	switch {
	case page.Next != "":
		sh.Notef(`the scan of %s has more entries: continue with "after": %q`, shell.Quoted(step.Table), page.Next)
	case len(page.Entries) == 0:
		sh.noteUnquoted(step.Query)
	}
}

func (sh *commands) txnOf(c *cli.Context) (kv.Txn, error) {
	switch {
	case c.IsSet("from") == c.Args().Present():
		return kv.Txn{}, shell.Usagef("give the transaction either as arguments or with --from FILE: see 'kvnode txn --help'")
	case c.NArg() == 1 && looksLikeFile(c.Args().First()):
		return kv.Txn{}, shell.Usagef("to read the transaction from the file, run 'kvnode txn --from %s'", shell.QuoteArg(c.Args().First()))
	case c.Args().Present():
		return parseTxn(c.Args().Slice())
	}
	source, err := sh.open(c)
	if err != nil {
		return kv.Txn{}, err
	}
	defer func() { _ = source.Close() }() // it was only read
	t, err := readTxn(source)
	if err != nil {
		return t, &shell.FileError{Message: fmt.Sprintf("read %s: %s", shell.Quoted(c.String("from")), shell.TrimBadRequest(err))}
	}
	return t, nil
}

func parseTxn(words []string) (t kv.Txn, err error) {
	lengths := map[string]int{"if": 5, "then": 1, "else": 1, "get": 3, "del": 3, "put": 4, "incr": 4, "remove": 4, "scan": 4}
	for branch := &t.Then; err == nil && len(words) > 0; words = words[lengths[words[0]]:] {
		switch first, isBegun := words[0], len(t.Then) > 0 || branch == &t.Else; {
		case lengths[first] == 0:
			return t, shell.Usagef("%s is not a keyword of a transaction: use if, get, put, del, incr, remove, scan or else", shell.Quoted(first))
		case len(words) < lengths[first]:
			return t, shell.Usagef("%s takes %d arguments, but got %d: see 'kvnode txn --help'", first, lengths[first]-1, len(words)-1)
		case (first == "if" || first == "then") && isBegun, first == "else" && (len(t.If) == 0 || branch == &t.Else):
			return t, shell.Usagef("%s is out of place: conditions come first, then steps, then one else with its steps", first)
		case first == "if":
			t.If = append(t.If, kv.Condition{Table: words[1], Key: words[2]})
			err = parseTest(&t.If[len(t.If)-1], words[3], words[4])
		case first == "else":
			branch = &t.Else
		case first != "then":
			var step kv.Step
			step, err = parseStep(words)
			*branch = append(*branch, step)
		}
	}
	return t, err
}

func parseTest(c *kv.Condition, test, operand string) error {
	switch n, err := strconv.ParseInt(operand, 10, 64); {
	case test == "value":
		c.Value = []byte(operand)
	case test == "exists" && (operand == "true" || operand == "false"):
		c.Exists = new(operand == "true")
	case test == "version" && err == nil && n >= 0:
		c.Version = new(uint64(n))
	case test == "min" && err == nil:
		c.Min = &n
	case test == "max" && err == nil:
		c.Max = &n
	default:
		return shell.Usagef("%s is not a condition: use version N, exists true, exists false, value TEXT, min N or max N", shell.Quoted(test+" "+operand))
	}
	return nil
}

func parseStep(words []string) (s kv.Step, err error) {
	s = kv.Step{Op: kv.Op(words[0]), Table: words[1], Key: words[2]}
	switch s.Op {
	case kv.OpPut, kv.OpRemove:
		s.Value = []byte(words[3])
	case kv.OpScan:
		s.Key, s.Query.Index = "", kv.IndexQuery{Field: words[2], Equal: jsonindex.ParseScalar(words[3])}
		if err = jsonindex.CheckEqual(s.Query.Index); err != nil {
			return s, err
		}
	case kv.OpIncr:
		if s.By, err = strconv.ParseInt(words[3], 10, 64); err != nil {
			return s, shell.Usagef("incr takes a 64-bit integer, not %s", shell.Quoted(words[3]))
		}
	case kv.OpGet, kv.OpDelete:
	}
	return s, nil
}

// readTxn decodes the file of 'txn --from'. An error in a field is an *input.Error that names the
// field.
func readTxn(source io.Reader) (kv.Txn, error) {
	raw, err := io.ReadAll(io.LimitReader(source, maxEntryBytes+1))
	if err != nil {
		return kv.Txn{}, err
	}
	if len(raw) > maxEntryBytes {
		return kv.Txn{}, kv.ErrTxnTooLarge
	}
	switch document, err := input.Document(raw); {
	case err != nil:
		return kv.Txn{}, err
	case document == nil || document[0] != '{':
		return kv.Txn{}, errors.New(`a transaction is an object like {"if":[...],"then":[...],"else":[...]}`)
	}
	text, _ := input.Text(raw) // cannot fail: Document has decoded it
	var j httpwire.TxnJSON
	if wrong, ok := errors.AsType[*strictjson.Error](strictjson.Decode(text, &j)); ok {
		return kv.Txn{}, errorAt(text, wrong.Offset, wrong)
	}
	if err := checkTxnParts(text); err != nil {
		return kv.Txn{}, err
	}
	return j.Txn()
}

// checkTxnParts checks each condition and step separately, so that an error can name its line.
func checkTxnParts(text []byte) error {
	for name, list := range strictjson.Members(text) {
		if list[0] != '[' {
			continue
		}
		i, name := 0, strings.ToLower(string(name))
		for part := range strictjson.Elements(list) {
			if err := checkTxnPart(name, part); err != nil {
				offset := cap(text) - cap(part) // part is a slice of text
				return errorAt(text, offset, fmt.Errorf("%s[%d]: %s", name, i, strings.TrimPrefix(err.Error(), name+"[0]: ")))
			}
			i++
		}
	}
	return nil
}

func checkTxnPart(list string, part []byte) error {
	var j httpwire.TxnJSON
	if err := strictjson.Decode(fmt.Appendf(nil, "{%q:[%s]}", list, part), &j); err != nil {
		return err
	}
	t, err := j.Txn()
	if err != nil {
		return err
	}
	if slices.Contains(shell.TablesOf(t), "") {
		return errors.New(`"table" is missing`)
	}
	for _, s := range slices.Concat(t.Then, t.Else) {
		if !slices.Contains([]kv.Op{kv.OpGet, kv.OpPut, kv.OpDelete, kv.OpIncr, kv.OpRemove, kv.OpScan}, s.Op) {
			return fmt.Errorf(`"op" must be get, put, del, incr, remove or scan, not %s`, shell.Quoted(string(s.Op)))
		}
		if _, err := s.TTL.Duration(); err != nil {
			return fmt.Errorf("ttl: %w", err)
		}
	}
	return nil
}

func errorAt(text []byte, offset int, err error) error {
	before := text[:offset]
	line := 1 + bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
	return &input.Error{Line: line, Err: errors.New(strings.Replace(err.Error(), rest.ErrBadRequest.Error()+": ", "", 1))}
}
