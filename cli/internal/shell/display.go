package shell

import (
	"cmp"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
)

func FillVersions(w *TableWriter, versions []kv.Version) {
	for i, v := range versions {
		FillVersion(w, fmt.Sprintf("version %d", i+1), v)
	}
}

func FillVersion(w *TableWriter, name string, v kv.Version) {
	value := Cell(v.Value)
	if v.Deleted {
		value = "(deleted)"
	}
	w.Row(name, value)
	if !v.Time.IsZero() { // consistent tables keep none
		w.Row("", "written "+v.Time.Format(time.RFC3339Nano)+", "+v.Dot)
	}
	if !v.Expires.IsZero() {
		w.Row("", "expires "+v.Expires.Format(time.RFC3339Nano))
	}
}

// Outcome says in a line how a conflict ends.
func Outcome(o kv.Outcome) string {
	line := string(o.State)
	if o.Verdict != "" {
		line += " (" + o.Verdict + ")"
	}
	if o.Value != nil {
		line += " " + Cell(o.Value)
	}
	if o.Reason != "" {
		line += ": " + Cell(o.Reason)
	}
	return line
}

// StorageOf says where a table is kept.
func StorageOf(o kv.TableOptions) kv.Storage { return cmp.Or(o.Storage, kv.InMemory) }

func (sh *Shell) ShowRestored(c *cli.Context, out kv.Restored) error {
	return sh.Show(c, out, func(w *TableWriter) {
		w.Row("TABLE", "WRITTEN", "BESIDE", "EQUAL")
		for _, t := range out.Tables {
			w.Row(t.Name, t.Written, t.Beside, t.Equal)
			if t.Expired > 0 {
				sh.Notef("left out of %s: %s whose time to live is over", t.Name, Plural(t.Expired, "key"))
			}
			if t.Kept > 0 {
				sh.Notef("left out of %s: %s with another value, since a consistent table has no siblings", t.Name, Plural(t.Kept, "key"))
			}
		}
	})
}

// WarnFewVoters says what consistent tables depend on if they cannot spare a voter.
func (sh *Shell) WarnFewVoters(voters []string) {
	switch len(voters) {
	case 1:
		sh.Notef("kvnode: warning: only %s votes: consistent tables stop with that node, and depend on its disc; 'kvnode cluster voters NODE...' names three", Quoted(voters[0]))
	case 2:
		sh.Notef("kvnode: warning: only %s and %s vote: consistent tables stop with either node, and depend on each disc", Quoted(voters[0]), Quoted(voters[1]))
	}
}
