package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

const (
	// memberTimeout is how long a query waits for a member before it counts that as missing.
	memberTimeout = 3 * time.Second
	// maxRounds bounds how often one page asks the members. That is enough to group a full history of one key.
	maxRounds = 64
	// minDigits is the length of the shortest prefix of an ID.
	minDigits = 4
)

var errBadCursor = fmt.Errorf("%w: this is not a page cursor: pass 'next' of the previous page", kv.ErrBadToken)

// query asks the members about a table. One that fails is not asked again.
type query struct {
	service *Service
	table   *Table
	members []source.Member
	missing []string
	// The other fields sum up the answers so far.
	expired, created, evicted clock.Timestamp
	isComplete                bool
}

func (s *Service) newQuery(ctx context.Context, table string) (*query, error) {
	t, err := s.engine.Table(ctx, table)
	if err != nil {
		return nil, err
	}
	q := &query{service: s, table: t}
	q.members, q.missing = s.membersFor(t)
	return q, nil
}

// membersFor returns the members that can be asked about a table, beginning with this node, and the names of the others.
func (s *Service) membersFor(t *Table) (members []source.Member, missing []string) {
	members, missing = []source.Member{{Name: s.cfg.Name}}, []string{}
	for _, m := range s.engine.Members() {
		switch {
		case m.Name == s.cfg.Name || !t.IsReplicated:
		case m.IsConnected && m.IsReady:
			members = append(members, m)
		default:
			missing = append(missing, m.Name)
		}
	}
	return members, missing
}

// ask fails only if no member answers.
func (q *query) ask(ctx context.Context, r request) (answers []response, _ error) {
	limited, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	asked := q.members
	all, errs := make([]response, len(asked)), make([]error, len(asked))
	var calls sync.WaitGroup
	for i, m := range asked {
		calls.Go(func() { all[i], errs[i] = q.service.call(limited, m, q.table, r) })
	}
	calls.Wait()
	q.members = nil
	for i, a := range all {
		if errs[i] != nil {
			q.missing = append(q.missing, asked[i].Name)
			continue
		}
		a.from = asked[i]
		q.members, answers = append(q.members, a.from), append(answers, a)
		q.expired = max(q.expired, a.Expired)
		q.created = max(q.created, a.Created)
		q.evicted = max(q.evicted, a.Evicted)
		q.isComplete = q.isComplete || a.IsComplete
	}
	slices.Sort(q.missing)
	if len(answers) == 0 {
		return nil, fmt.Errorf("read the history: %w", errs[0])
	}
	return answers, ctx.Err()
}

// mergePages returns the edits of all answers in order, up to the first point at which some member has more. end is the
// edit at that point, or nil.
func mergePages(answers []response, compare func(a, b sentEdit) int) (all []sentEdit, end *sentEdit) {
	for _, a := range answers {
		all = append(all, a.Edits...)
		if !a.HasMore || len(a.Edits) == 0 {
			continue
		}
		if last := &a.Edits[len(a.Edits)-1]; end == nil || compare(*last, *end) < 0 {
			end = last
		}
	}
	slices.SortFunc(all, compare)
	return slices.DeleteFunc(all, func(e sentEdit) bool { return end != nil && compare(e, *end) > 0 }), end
}

// distinct returns one attempt at each edit of a key, newest first. It leaves out what a member does not yet know to be
// obsolete.
func (q *query) distinct(key string, edits []sentEdit) []Head {
	byID := map[ID]Head{}
	for _, e := range edits {
		if !q.table.keeps(key, &e.Head, q.expired) {
			continue
		}
		best, isKnown := byID[e.ID]
		isUndone := best.IsUndone || e.IsUndone
		isUndo := best.IsUndo || e.IsUndo
		bulkUndo := cmp.Or(best.BulkUndo, e.BulkUndo)
		addsSent := e.attempt() == best.attempt() && e.Sent != nil && best.Sent == nil
		if !isKnown || addsSent || e.attempt().isBetter(best.attempt()) {
			best = e.Head
		}
		best.IsUndo, best.IsUndone, best.BulkUndo = isUndo, isUndone, bulkUndo
		byID[e.ID] = best
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b Head) int { return a.compare(b.Position) })
}

func byPosition(a, b sentEdit) int { return a.compare(b.Position) }

func cursorOf(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

// pageLimit checks a client's limit, and applies the default.
func pageLimit(asked int) (int, error) {
	if asked < 0 || asked > kv.MaxHistoryLimit {
		return 0, fmt.Errorf("%w: limit %d: a page has 1 to %d items", kv.ErrBadPattern, asked, kv.MaxHistoryLimit)
	}
	return cmp.Or(asked, kv.DefaultHistoryLimit), nil
}

// pageRequest returns the request for a client's limit.
func pageRequest(op operation, key string, after []byte, limit int) (request, error) {
	limit, err := pageLimit(limit)
	if err != nil {
		return request{}, err
	}
	if op == opList || key != "" {
		err = tablerules.CheckKey(key)
	}
	return request{Op: op, Key: []byte(key), After: after, Limit: limit}, err
}

// History implements [kv.HistoryStore].
func (s *Service) History(ctx context.Context, table, key string, asked kv.HistoryQuery) (kv.HistoryPage, error) {
	cursor, err := parseListCursor(asked.After)
	if err != nil {
		return kv.HistoryPage{}, err
	}
	l := listing{cursor: cursor, edits: []kv.Edit{}}
	if asked.Group {
		l.rows = newRows(cursor.only == 0)
	}
	r, err := pageRequest(opList, key, l.start(), asked.Limit)
	if err != nil {
		return kv.HistoryPage{}, err
	}
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return kv.HistoryPage{}, err
	}
	l.limit = r.Limit
	next, err := q.fill(ctx, &l, r)
	caller.KeyLimiterOf(ctx).ChargeRead(l.numSkipped*len(q.members), 0)
	if err == nil && asked.Changes {
		err = s.addChanges(ctx, q.table, key, l.edits)
	}
	if err != nil {
		return kv.HistoryPage{}, err
	}
	return kv.HistoryPage{Edits: l.edits, Next: listCursor{next, cursor.only}.String(), Missing: q.missing, AsOf: q.asOf(l.lastAccepted)}, nil
}

// fill asks the members until a page is complete. It returns where the next one begins, or nil.
func (q *query) fill(ctx context.Context, l *listing, r request) (next *Position, _ error) {
	for range maxRounds {
		answers, err := q.ask(ctx, r)
		if err != nil {
			return nil, err
		}
		edits, end := mergePages(answers, byPosition)
		if isComplete := l.add(q.distinct(string(r.Key), edits)); isComplete || end == nil {
			return l.end, nil
		}
		next = &end.Position
		if len(l.edits) == l.limit && l.rows == nil {
			break
		}
		r.After, r.Limit = end.encode(), kv.MaxHistoryLimit
	}
	return cmp.Or(l.end, next), nil
}

// Trash implements [kv.HistoryStore].
func (s *Service) Trash(ctx context.Context, table string, asked kv.TrashQuery) (kv.TrashPage, error) {
	after, err := base64.RawURLEncoding.DecodeString(asked.After)
	if err != nil || len(after) > kv.MaxKeyBytes {
		return kv.TrashPage{}, errBadCursor
	}
	r, err := pageRequest(opTrash, asked.Prefix, after, asked.Limit)
	if err != nil {
		return kv.TrashPage{}, err
	}
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return kv.TrashPage{}, err
	}
	deletes, end, err := q.trash(ctx, r)
	if err != nil {
		return kv.TrashPage{}, err
	}
	if len(deletes) > r.Limit {
		deletes, end = deletes[:r.Limit], &deletes[r.Limit-1]
	}
	page := kv.TrashPage{Missing: q.missing}
	for _, d := range deletes {
		d.Sent = nil // whatever its author has sent, it has deleted the key
		page.Keys = append(page.Keys, kv.DeletedKey{Edit: d.public(), Key: string(d.Key)})
	}
	if end != nil {
		page.Next = cursorOf(end.Key)
	}
	return page, nil
}

// trash asks the members for a page of the trash. end is that of mergePages.
func (q *query) trash(ctx context.Context, r request) (deletes []sentEdit, end *sentEdit, _ error) {
	answers, err := q.ask(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	deletes, end = mergePages(answers, compareKeys)
	return q.lastDeletes(ctx, deletes), end, nil
}

func compareKeys(a, b sentEdit) int { return bytes.Compare(a.Key, b.Key) }

// lastDeletes chooses one delete for each key that is absent at this node too.
func (q *query) lastDeletes(ctx context.Context, byKey []sentEdit) (out []sentEdit) {
	for _, d := range byKey {
		last := len(out) - 1
		switch key := string(d.Key); {
		case d.Kind != Deleted:
		case !q.table.keeps(key, &d.Head, 0) || !q.service.engine.IsAbsent(ctx, q.table, key):
		case last < 0 || !bytes.Equal(out[last].Key, d.Key):
			out = append(out, d)
		case d.hasNewerRead(out[last].Read, out[last].Position):
			out[last] = d
		}
	}
	return out
}

// Revision implements [kv.HistoryStore].
func (s *Service) Revision(ctx context.Context, table, key, id string) (kv.Revision, error) {
	q, err := s.newQuery(ctx, table)
	if err != nil {
		return kv.Revision{}, err
	}
	e, err := q.edit(ctx, key, id)
	if err != nil {
		return kv.Revision{}, err
	}
	return e.revision(), nil
}

// find returns the edits whose IDs begin with some digits.
func (q *query) find(ctx context.Context, key, digits string) ([]Head, []response, error) {
	if err := tablerules.CheckKey(key); err != nil {
		return nil, nil, err
	}
	hasLength := len(digits) >= minDigits && len(digits) <= 2*len(ID{})
	if !hasLength || strings.Trim(digits, "0123456789abcdef") != "" {
		return nil, nil, fmt.Errorf("%w: %.40q is not the ID of an edit: give at least %d digits of one that 'kvnode history' lists", kv.ErrBadToken, digits, minDigits)
	}
	answers, err := q.ask(ctx, request{Op: opFind, Key: []byte(key), Digits: digits})
	edits, _ := mergePages(answers, byPosition)
	return q.distinct(key, edits), answers, err
}

// edit finds one edit, and fetches its values from the first member that has it.
func (q *query) edit(ctx context.Context, key, digits string) (*Edit, error) {
	heads, answers, err := q.find(ctx, key, digits)
	switch {
	case err != nil:
		return nil, err
	case len(heads) == 0:
		return nil, q.errNoEdit(key, digits)
	case len(heads) > 1:
		return nil, fmt.Errorf("%w: the IDs of several edits begin with %s: give more digits", kv.ErrBadToken, digits)
	}
	h := heads[0]
	for _, a := range answers {
		if !slices.ContainsFunc(a.Edits, func(e sentEdit) bool { return e.attempt() == h.attempt() && (e.Sent != nil || h.Sent == nil) }) {
			continue
		}
		edits, _, failure := q.service.fetch(ctx, a.from, q.table, []logItem{{Key: []byte(key), ID: h.ID}})
		if len(edits) > 0 {
			edits[0].IsUndone, edits[0].BulkUndo = h.IsUndone, h.BulkUndo
			return &edits[0], nil
		}
		if failure != nil {
			err = reword.As(fmt.Sprintf("node %s has the edit, but has not sent it (%v): try again", a.from.Name, failure), kv.ErrNotReady)
		}
	}
	return nil, cmp.Or(err, q.errNoEdit(key, digits))
}

func (q *query) errNoEdit(key, digits string) error {
	text := fmt.Sprintf("the history of key %.64q has no edit %s: 'kvnode history' lists those that are kept", key, digits)
	if len(q.missing) > 0 {
		text += "; these members have not answered: " + strings.Join(q.missing, ", ")
	}
	return reword.As(text, kv.ErrNotFound)
}
