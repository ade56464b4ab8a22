package data

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"iter"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/cli/internal/dates"
	"github.com/kvnode/kvnode/cli/internal/peerexport"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

// role is the meaning of a CSV column or JSON field in an import. Most roles are named after the
// fields of an export.
type role string

const (
	roleSkipped     role = ""
	roleKey         role = "key"
	roleKeyBase64   role = "key_base64"
	roleValue       role = "value"
	roleValueBase64 role = "value_base64"
	roleTTL         role = "ttl"
	roleTTLMillis   role = "ttl_ms"
	roleExpires     role = "expires"
	rolePersistent  role = "persistent"
	// roleIsBase64 says that the value is encoded, as in Cloudflare's {"value":"aGk=","base64":true}.
	roleIsBase64 role = "base64"
	// roleMaybeExpiry, roleCondition and roleMetadata cause an error, because ignoring such a column
	// would silently drop what the file's author intended.
	roleMaybeExpiry role = "expiry"
	roleCondition   role = "condition"
	roleMetadata    role = "metadata"
	// roleContentType exists only in an export as CSV.
	roleContentType role = "content_type"
	// The remaining roles exist only in JSON.
	roleValues   role = "values"
	roleSiblings role = "siblings"
	roleBase     role = "base"
	roleNew      role = "new"
	roleMerged   role = "merged"
	roleDeleted  role = "deleted"
	roleAbsent   role = "absent"
	roleType     role = "type"
	roleHash     role = "value_sha256"
	roleContent  role = "content"
)

// layout describes how to read the file of an import.
type layout struct {
	// format is empty if it is to be detected from the content.
	format string
	// separators are the CSV separators to try.
	separators string
	// dialect is empty unless --dialect is set.
	dialect csvfile.Dialect
	// roles maps names, normalized by foldName, to roles. chosen maps roles to the columns named by
	// flags.
	roles  map[string]role
	chosen map[role]string
	dates  dates.Parser
	// records is nil unless --records is set.
	records *recordOptions
	// peer is nil unless the file is the export of another database.
	peer       *peerexport.Reader
	jsonValues jsonValues
	// mayRepeatNames lets the last of several members with one name win, in --format object.
	mayRepeatNames bool
	// notesZone is set while the note about dates without a time zone has yet to be printed.
	notesZone bool
	// hasNotedPending is set once the warning about a device's pending writes has been printed.
	hasNotedPending bool
	// hasSemicolons says that they separate the cells, as where the decimal mark is a comma.
	hasSemicolons bool
	notef         func(format string, args ...any)
}

func importFlags() []cli.Flag {
	column := func(r role, meaning string) cli.Flag {
		return &cli.StringFlag{
			Name:        string(r) + "-column",
			Usage:       "`NAME` of the column or field that contains " + meaning,
			DefaultText: string(r),
		}
	}
	return append([]cli.Flag{
		&cli.StringFlag{Name: "from", Usage: "import entries from this JSON, CSV or TSV `FILE`; '-' for stdin"},
		&cli.StringFlag{
			Name:        "format",
			Usage:       "`FORMAT` of the file: json (also jsonl, ndjson), csv, tsv, object for {\"KEY\":VALUE,...}, mongodb, couchdb or firebase",
			DefaultText: "json or csv, detected from the content",
		},
		&cli.StringFlag{
			Name:        "separator",
			Usage:       "`CHARACTER` that separates cells, or the word tab",
			DefaultText: "whichever of , ; | and tab the header uses",
		},
		column(roleKey, "the keys"), column(roleValue, "the values"), column(roleTTL, "each key's time to live"), column(roleExpires, "each key's expiry time"),
		&cli.StringSliceFlag{
			Name:  "skip-column",
			Usage: "ignore the column or field with this `NAME`, even if it is called something like ttl or expiry",
		},
		&cli.StringFlag{Name: "date-order", Usage: "`ORDER` of day and month in dates such as 01/02/2030: dmy or mdy"},
		&cli.StringFlag{Name: "time-zone", Usage: "time `ZONE` for dates that have none, such as Europe/Paris or Local", DefaultText: "UTC"},
		&cli.StringFlag{Name: "key-prefix", Usage: "put this `TEXT` before each imported key, such as space/ID/ to import into a space"},
		&cli.BoolFlag{Name: "keep-going", Usage: "list the entries that the table refuses, as by its schema or check, import the others, and then fail"},
		dialectFlag(), keyDepthFlag(), stringsFlag(),
	}, recordFlags()...)
}

// refuseImportFlags rejects the import flags in a put without --from.
func refuseImportFlags(c *cli.Context) error {
	for _, flag := range importFlags() {
		if name := flag.Names()[0]; c.IsSet(name) {
			return shell.Usagef("--%s only applies to an import: add --from FILE, or omit the flag", name)
		}
	}
	return nil
}

func defaultLayout(notef func(string, ...any)) *layout {
	l := &layout{separators: ",;\t|", roles: map[string]role{}, chosen: map[role]string{}, notesZone: true, notef: notef}
	for _, r := range []role{
		roleKey, roleKeyBase64, roleValue, roleValueBase64, roleTTL, roleTTLMillis, roleExpires, rolePersistent, roleIsBase64, roleMetadata,
		roleValues, roleSiblings, roleBase, roleNew, roleMerged, roleDeleted, roleAbsent, roleType, roleHash, roleContent,
	} {
		l.roles[foldName(string(r))] = r
	}
	for name := range strings.FieldsSeq("expire expiry expiration expirationttl expireat expiresat expireson expiresin ttls ttlsec ttlseconds timetolive") {
		l.roles[name] = roleMaybeExpiry
	}
	for name := range strings.FieldsSeq("ifabsent ifunchanged ifmatch ifnonematch") {
		l.roles[name] = roleCondition
	}
	return l
}

// layoutOf reads the flags of an import.
func (sh *commands) layoutOf(c *cli.Context) (*layout, error) {
	l := defaultLayout(sh.Notef)
	return l, cmp.Or(l.setFormat(c), l.setDialect(c), l.setPeer(c), l.setRecords(c), l.setStrings(c), l.setColumns(c), l.setDates(c))
}

func (l *layout) setFormat(c *cli.Context) error {
	if l.format = c.String("format"); l.format == "jsonl" || l.format == "ndjson" {
		l.format = "json"
	}
	isJSON := l.format == "json" || l.format == "object" || isPeerFormat(l.format)
	switch separator := c.String("separator"); {
	case !isJSON && !slices.Contains([]string{"", "csv", "tsv"}, l.format):
		return shell.Usagef("--format must be json, jsonl, ndjson, csv, tsv, object, mongodb, couchdb or firebase, not %s", shell.Quoted(l.format))
	case isJSON && separator != "":
		return shell.Usagef("--separator is for csv, not for --format %s", c.String("format"))
	case separator == "tab", separator == `\t`, separator == "" && l.format == "tsv":
		l.format, l.separators = "csv", "\t"
	case len(separator) == 1 && separator[0] < utf8.RuneSelf && !strings.Contains("\"\r\n", separator):
		l.format, l.separators = "csv", separator
	case separator != "":
		return shell.Usagef("--separator must be tab or one ASCII character other than a quote, not %s", shell.Quoted(separator))
	case l.format == "" && slices.Contains([]string{".json", ".jsonl", ".ndjson"}, strings.ToLower(filepath.Ext(c.String("from")))):
		l.format = "json"
	}
	return nil
}

func (l *layout) setColumns(c *cli.Context) error {
	named := map[string]role{}
	for _, name := range c.StringSlice("skip-column") {
		named[foldName(name)] = roleSkipped
	}
	for _, r := range []role{roleKey, roleValue, roleTTL, roleExpires} {
		name := c.String(string(r) + "-column")
		if name == "" {
			continue
		}
		if _, isTaken := named[foldName(name)]; isTaken {
			return shell.Usagef("two flags name the column %s: a column can only have one role", shell.Quoted(name))
		}
		named[foldName(name)], l.chosen[r] = r, name
		delete(l.roles, string(r))
		delete(l.roles, string(r)+"base64")
	}
	if len(named) > 0 && l.format == "object" {
		return shell.Usagef("--format object has no columns: each member of the object is a key and its value")
	}
	maps.Copy(l.roles, named)
	return nil
}

func (l *layout) setDates(c *cli.Context) (err error) {
	l.dates.Order = dates.Order(c.String("date-order"))
	if !slices.Contains([]dates.Order{"", dates.DayFirst, dates.MonthFirst}, l.dates.Order) {
		return shell.Usagef("--date-order must be dmy or mdy, not %s", shell.Quoted(c.String("date-order")))
	}
	l.notesZone = !c.IsSet("time-zone")
	if l.dates.Location, err = time.LoadLocation(c.String("time-zone")); err != nil {
		return shell.Usagef("--time-zone %s is not known on this machine: use a name such as Europe/Paris, UTC or Local", shell.Quoted(c.String("time-zone")))
	}
	return nil
}

// foldName normalizes "Key Base64", "keyBase64" and "key_base64" to the same name. A leading
// underscore is significant.
func foldName(name string) string {
	name = strings.ToLower(strings.TrimSpace(name))
	if len(name) < 2 || !strings.ContainsAny(name, "_- ") {
		return name
	}
	return name[:1] + strings.Join(strings.FieldsFunc(name[1:], func(r rune) bool { return r == '_' || r == '-' || r == ' ' }), "")
}

// isSkipped reports whether --skip-column names a column.
func (l *layout) isSkipped(name string) bool {
	r, isNamed := l.roles[foldName(name)]
	return isNamed && r == roleSkipped
}

// columnOf returns the name of the column that has a role.
func (l *layout) columnOf(r role) string { return cmp.Or(l.chosen[r], string(r)) }

// entries yields the entries of a file, and stops after an error.
func (l *layout) entries(source io.Reader) iter.Seq2[importEntry, error] {
	file := bufio.NewReaderSize(source, peerexport.HeadBytes)
	head := startOf(file)
	if l.format == "" && regexp.MustCompile(`^\s*($|\{|\[\s*($|[][{])|null\s*($|[[{n]))`).Match(head) {
		l.format = "json"
	}
	if err := l.checkHead(head); err != nil {
		return func(yield func(importEntry, error) bool) { yield(importEntry{}, err) }
	}
	switch {
	case l.peer != nil:
		return l.peerEntries(file)
	case l.format == "object":
		return l.objectEntries(file)
	case l.format != "json":
		return l.tableEntries(file)
	}
	entries := l.jsonEntries(file)
	if l.records != nil {
		entries = l.jsonRecords(file)
	}
	if format := peerexport.Recognize(head); format != "" {
		return l.withPeerAdvice(entries, format)
	}
	return entries
}

// checkHead refuses a file whose start shows that it does not fit the flags.
func (l *layout) checkHead(head []byte) error {
	isJSON := l.format != "" && l.format != "csv"
	switch {
	case isJSON && l.dialect != "":
		return errors.New("the file is JSON, which has no dialects: omit --dialect")
	case l.peer != nil:
		return nil // its reader checks
	case l.format == "object":
		return peerexport.CheckTree(head)
	case l.format == "json":
		return peerexport.CheckResponse(head)
	case l.jsonValues.form != stringsUnset:
		return errors.New("the file is CSV, whose cells are always text: omit --strings")
	}
	return nil
}
