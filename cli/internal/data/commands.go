// Package data implements the commands that read and write keys.
//
//   - write.go has put and del, and update.go has incr, expire and persist.
//   - get.go, scan.go (also match), watch.go, txn.go and explain.go have the commands of those names.
//   - edit.go has edit, and edit_session.go runs its editor.
//   - history.go has history, undo and trash, and edits.go has edits.
//   - call.go has call and query, and call_all.go has 'call --all'.
//   - scan_index.go has the flags that read an index, and bag.go has 'del --value' and prints a
//     bag's values.
//   - files.go has 'put --content-type' and 'get --sibling', and stream.go transfers large values.
//   - printer.go prints a stream of entries as a table, as JSON lines or as CSV.
//   - The import files implement 'put --from', and the records files --records for imports and exports.
//
// An import is a pipeline. A layout (import_layout.go) maps column or field names to roles such as key,
// value and ttl. A reader for the format (import_json.go, import_csv.go) yields rows, which
// import_row.go validates and turns into entries. A batcher (import.go) groups the entries, and a
// batchSender (import_send.go) writes each batch, with retries if the table is strong.
//
// An import is not atomic: it stops at the first bad row, and the rows before that one stay written.
// Whatever match and scan export as JSON or CSV can be imported again.
package data

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{
		sh.putCommand(), sh.getCommand(), sh.editCommand(), sh.delCommand(), sh.incrCommand(), sh.expireCommand(), sh.persistCommand(),
		sh.matchCommand(), sh.scanCommand(), sh.watchCommand(), sh.txnCommand(), sh.callCommand(), sh.queryCommand(), sh.explainCommand(),
		sh.historyCommand(), sh.undoCommand(), sh.trashCommand(), sh.editsCommand(),
	}
}
