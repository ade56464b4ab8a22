package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// txnOperands are the operands of txn.
const txnOperands = "WORD..."

func (sh *shell) txnCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "txn", Usage: "run a transaction on strong tables", ArgsUsage: txnOperands + " | --from FILE",
		Description: "Conditions come first, each 'if TABLE KEY' and one of: version N, exists true, exists false, value TEXT, min N, max N. " +
			"If all hold, the steps are taken: 'get TABLE KEY', 'put TABLE KEY VALUE', 'del TABLE KEY', 'incr TABLE KEY N'. " +
			"Otherwise those after 'else' are, and the exit code is 4. Each get and incr prints its entry.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "`FILE` with the JSON that POST /v1/txn takes, '-' for stdin"},
			idempotencyKeyFlag(),
		},
		Action: sh.txn,
	}, "kvnode txn if bank anna min 30 incr bank anna -30 incr bank bob 30", "kvnode txn if seats 7a exists false put seats 7a anna else get seats 7a")
}

func (sh *shell) txn(c *cli.Context) error {
	t, err := sh.txnOf(c)
	if err != nil {
		return err
	}
	return sh.request(c, func(ctx context.Context, client *rest.Client) error {
		result, err := client.Txn(ctx, t)
		if err != nil {
			return &inTablesError{tables: tablesOf(t), err: fmt.Errorf("transaction: %w", err)}
		}
		if err := sh.showTxn(c, result); err != nil || result.Succeeded {
			return err
		}
		return cli.Exit("a condition does not hold", rest.ExitConflict)
	})
}

func (sh *shell) showTxn(c *cli.Context, result kv.TxnResult) (err error) {
	if c.String("output") == "json" {
		return sh.showLine(rest.NewTxnResultJSON(result))
	}
	printer := sh.newEntryPrinter(c)
	for i := 0; err == nil && i < len(result.Entries); i++ {
		err = printer.add(result.Entries[i])
	}
	return errors.Join(err, printer.table.flush())
}

func (sh *shell) txnOf(c *cli.Context) (kv.Txn, error) {
	switch {
	case c.IsSet("from") == c.Args().Present():
		return kv.Txn{}, usagef("give either the words of a transaction or --from FILE: see 'kvnode txn --help'")
	case c.NArg() == 1 && looksLikeFile(c.Args().First()):
		return kv.Txn{}, usagef("to read the transaction from the file, run 'kvnode txn --from %s'", shellQuote(c.Args().First()))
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
		return t, &fileError{fmt.Sprintf("read %s: %s", quoted(c.String("from")), trimBadRequest(err))}
	}
	return t, nil
}

func parseTxn(words []string) (t kv.Txn, err error) {
	lengths := map[string]int{"if": 5, "then": 1, "else": 1, "get": 3, "del": 3, "put": 4, "incr": 4}
	for branch := &t.Then; err == nil && len(words) > 0; words = words[lengths[words[0]]:] {
		switch first, isBegun := words[0], len(t.Then) > 0 || branch == &t.Else; {
		case lengths[first] == 0:
			return t, usagef("%s begins no part of a transaction: use if, get, put, del, incr or else", quoted(first))
		case len(words) < lengths[first]:
			return t, usagef("%s takes %d words, and has %d: see 'kvnode txn --help'", first, lengths[first]-1, len(words)-1)
		case (first == "if" || first == "then") && isBegun, first == "else" && (len(t.If) == 0 || branch == &t.Else):
			return t, usagef("%s is out of place: conditions come first, then steps, then one else with its steps", first)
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
		return usagef("%s is no condition: use version N, exists true, exists false, value TEXT, min N or max N", quoted(test+" "+operand))
	}
	return nil
}

func parseStep(words []string) (s kv.Step, err error) {
	s = kv.Step{Op: kv.Op(words[0]), Table: words[1], Key: words[2]}
	switch s.Op {
	case kv.OpPut:
		s.Value = []byte(words[3])
	case kv.OpIncr:
		if s.By, err = strconv.ParseInt(words[3], 10, 64); err != nil {
			return s, usagef("incr adds a whole number of 64 bits, not %s", quoted(words[3]))
		}
	case kv.OpGet, kv.OpDelete:
	}
	return s, nil
}
