package httpwire

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// PluginsJSON is the list of installed plugins.
type PluginsJSON struct {
	Plugins []kv.PluginInfo `json:"plugins"`
}

// ActivateJSON names the plugin to activate, by name, SHA-256 or SHA-256 prefix.
type ActivateJSON struct {
	Plugin string `json:"plugin"`
	// Merge asks for a merge mode; see kv.MergeActivator. A shadow has none of its own.
	Merge kv.MergeMode `json:"merge,omitempty"`
	// HandlerConfig is kv.Activation.Config.
	HandlerConfig *string `json:"handler_config,omitempty"`
	// Force is kv.Activation.Force.
	Force bool `json:"force,omitempty"`
}

// InstalledJSON is the response to the installation of a module.
type InstalledJSON struct {
	kv.PluginInfo

	// Warning names the required properties that the module violates, according to its check
	// report.
	Warning string `json:"warning,omitempty"`
}

// NewInstalledJSON encodes the result of an installation with the given check report. The result
// shares the bytes of info.
func NewInstalledJSON(info kv.PluginInfo, report []byte) InstalledJSON {
	return InstalledJSON{PluginInfo: info, Warning: propertyWarning(info, report)}
}

// propertyWarning returns the warning for a module that violates required properties, or "".
// Without the report it can give only their number.
func propertyWarning(info kv.PluginInfo, report []byte) string {
	c := info.Checked
	if c == nil || c.Needed == c.NeededHeld {
		return ""
	}
	properties := brokenRequired(report)
	if len(properties) == 0 {
		properties = []string{fmt.Sprintf("%d of %d", c.Needed-c.NeededHeld, c.Needed)}
	}
	guide := "'Check it' in docs/guides/handlers.md"
	if strings.HasPrefix(properties[0], "call-") { // a handler's properties come first
		guide = "docs/guides/functions.md"
	}
	return fmt.Sprintf("the module violates properties that nodes rely on: %s; fix it as %s says, and install it again; see 'kvnode plugin show %s@%d'",
		strings.Join(properties, ", "), guide, info.Name, info.Number)
}

// maxPropertyText limits how much of a property's name or problem a warning quotes.
const maxPropertyText = 160

// brokenRequired lists the required properties that a check report shows as violated, each with its
// problem.
func brokenRequired(report []byte) []string {
	var r struct {
		Laws []struct {
			Needed               bool
			State, Name, Problem string
		}
	}
	if json.Unmarshal(report, &r) != nil {
		return nil // there is no report
	}
	var properties []string
	for _, l := range r.Laws {
		if !l.Needed || l.State != "broken" {
			continue
		}
		property := fmt.Sprintf("%.*s", maxPropertyText, cmp.Or(l.Name, "(unnamed)"))
		if problem, _, _ := strings.Cut(l.Problem, "\n"); problem != "" {
			property += fmt.Sprintf(" (%.*s)", maxPropertyText, problem)
		}
		properties = append(properties, property)
	}
	return properties
}

// ShadowJSON is a kv.ShadowReport in JSON.
type ShadowJSON struct {
	Table       string           `json:"table"`
	Handler     kv.Handler       `json:"handler"`
	Compared    int              `json:"compared"`
	Equal       int              `json:"equal"`
	Different   int              `json:"different"`
	Errors      int              `json:"errors"`
	Traps       int              `json:"traps"`
	Differences []DifferenceJSON `json:"differences"`
	Refused     int              `json:"refused"`
	Refusals    []RefusalJSON    `json:"refusals"`
}

// RefusalJSON is a kv.Refusal in JSON.
type RefusalJSON struct {
	KeyJSON

	User    string    `json:"user,omitempty"`
	Message string    `json:"message"`
	Time    time.Time `json:"time"`
}

// DifferenceJSON is a kv.Difference in JSON.
type DifferenceJSON struct {
	ID string `json:"id"`
	KeyJSON

	Live   OutcomeJSON `json:"live"`
	Shadow OutcomeJSON `json:"shadow"`
	Time   time.Time   `json:"time"`
}

// NewShadowJSON encodes a report. It shares the report's bytes.
func NewShadowJSON(r kv.ShadowReport) ShadowJSON {
	j := ShadowJSON{
		Table: r.Table, Handler: r.Handler, Compared: r.Compared, Equal: r.Equal, Different: r.Different, Errors: r.Errors, Traps: r.Traps,
		Differences: make([]DifferenceJSON, len(r.Differences)), Refused: r.Refused, Refusals: make([]RefusalJSON, len(r.Refusals)),
	}
	for i, f := range r.Refusals {
		j.Refusals[i] = RefusalJSON{KeyJSON: NewKeyJSON(f.Key), User: f.User, Message: f.Message, Time: f.Time}
	}
	for i, d := range r.Differences {
		j.Differences[i] = DifferenceJSON{ID: d.ID, KeyJSON: NewKeyJSON(d.Key), Live: newOutcomeJSON(d.Live), Shadow: newOutcomeJSON(d.Shadow), Time: d.Time}
	}
	return j
}

// Report decodes a report; the error wraps ErrBadRequest.
func (j ShadowJSON) Report() (kv.ShadowReport, error) {
	r := kv.ShadowReport{
		Table: j.Table, Handler: j.Handler, Compared: j.Compared, Equal: j.Equal, Different: j.Different, Errors: j.Errors, Traps: j.Traps,
		Refused: j.Refused,
	}
	for _, f := range j.Refusals {
		key, err := f.DecodeKey()
		if err != nil {
			return kv.ShadowReport{}, err
		}
		r.Refusals = append(r.Refusals, kv.Refusal{Key: key, User: f.User, Message: f.Message, Time: f.Time})
	}
	for _, d := range j.Differences {
		key, err := d.DecodeKey()
		if err != nil {
			return kv.ShadowReport{}, err
		}
		live, err := d.Live.outcome()
		if err != nil {
			return kv.ShadowReport{}, err
		}
		shadow, err := d.Shadow.outcome()
		if err != nil {
			return kv.ShadowReport{}, err
		}
		r.Differences = append(r.Differences, kv.Difference{ID: d.ID, Key: key, Live: live, Shadow: shadow, Time: d.Time})
	}
	return r, nil
}

// LogLineJSON is one line of the handler log: a kv.LogLine, or an error, which need not be the last
// line.
type LogLineJSON struct {
	Time   time.Time `json:"time"`
	Node   string    `json:"node,omitempty"`
	SHA256 string    `json:"sha256,omitempty"`
	Level  string    `json:"level"`
	Text   string    `json:"text"`
	Table  string    `json:"table,omitempty"`
	KeyJSON

	Error *ErrorJSON `json:"error,omitempty"`
}

// NewLogLineJSON encodes a line.
func NewLogLineJSON(line kv.LogLine) LogLineJSON {
	j := LogLineJSON{Time: line.Time, Node: line.Node, SHA256: line.SHA256, Level: line.Level, Text: line.Text, Table: line.Table}
	if line.Key != "" {
		j.KeyJSON = NewKeyJSON(line.Key)
	}
	return j
}

// Line converts j to a kv.LogLine.
func (j LogLineJSON) Line() (kv.LogLine, error) {
	key, err := joinBytes("key", j.Key, j.KeyBase64)
	return kv.LogLine{Time: j.Time, Node: j.Node, SHA256: j.SHA256, Level: j.Level, Text: j.Text, Table: j.Table, Key: string(key)}, err
}
