package gateway

// The limits on an end user's writes: the size of a value, the bytes under a prefix, and the processor time
// of the merges that a write causes.
//
// A node counts the bytes under each prefix as it commits (view_quota_counted.go). For any other store, such as a
// device, they are estimated by reading each key before its write.
//
// A write with a causal context may leave siblings instead of replacing the value. Such a key is read afterwards, which
// runs the merge, and its writer pays for it. The engine applies the one limit that must be checked together with the
// write: that on the siblings of a key, which keeps their merged value small enough for the handler and for the other users.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/cputime"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/internal/users/userlimit"
	"github.com/kvnode/kvnode/kv"
)

const (
	// timePerMergedByte and timePerSibling estimate a merge. json-merge usually takes a quarter of that time
	// for each byte of its input, and at worst two and a half times as much.
	timePerMergedByte, timePerSibling = 100 * time.Nanosecond, 100 * time.Microsecond
	// The siblings of a key may have siblingFactor times the size of the largest value. A prefix may have as many
	// times its limit before it takes no more siblings, which a write that shrinks its value may still leave.
	siblingFactor = 2
	// A base may have baseFactor times the size of the largest value.
	baseFactor = 3
)

var errImportByEndUser = fmt.Errorf("%w: an end user cannot import siblings or the values of a bag: write one value", access.ErrForbidden)

// keySize is what a key stores.
type keySize struct {
	// shown is the size of the value that readers see, and stored that of the key with all its siblings.
	shown, stored int64
	numSiblings   int
	// isBag says that a put adds a value to the key, instead of replacing one.
	isBag bool
}

func sizeOfEntry(e *kv.Entry) keySize {
	s := keySize{shown: valueBytes(e.Value, e.Content), numSiblings: len(e.Siblings), isBag: len(e.Values) > 0}
	for _, value := range e.Values {
		s.shown += quota.KeyOverhead + int64(len(value))
	}
	if len(e.Siblings) > 1 {
		for _, v := range e.Siblings {
			s.stored += quota.KeyOverhead + valueBytes(v.Value, v.Content)
		}
	}
	if e.Exists() {
		s.stored = max(s.stored, quota.KeyOverhead+s.shown) + int64(len(e.Key))
	}
	return s
}

func valueBytes(value []byte, content *kv.Content) int64 {
	if content != nil {
		return content.Size
	}
	return int64(len(value))
}

// plannedWrite is a write of one key that has been admitted.
type plannedWrite struct {
	table, key string
	// size is that of the new value, and is negative for a delete.
	size int64
	// baseSize is that of the base which the client has sent.
	baseSize int64
	// mayBeRepeated says that the engine can tell whether an earlier attempt has applied the write.
	mayBeRepeated bool
	// isExact says that the write replaces the key if it succeeds, so that the key need not be read again.
	isExact bool
	// hasLimitedTTL says that the table's limit on the time to live, if any, has been applied.
	hasLimitedTTL bool

	prefix    userlimit.Prefix
	before    keySize
	isContent bool
	// isHeld says that the prefix is a held one, which has limits of its own.
	isHeld bool
	// maxValue is the limit on the value, before that of the table.
	maxValue access.Size
	// space takes the place of the prefix's limit for a key in a space. ofReader is the same write under a reader's share of that.
	space    *spaceQuota
	ofReader *plannedWrite
	// counted is nil unless the store counts the table. The write's reservation is then pending, and otherwise reserved.
	counted  quota.Table
	pending  quota.Size
	reserved int64
	// upload is nil unless the value is streamed into a table that is counted.
	upload *quota.Upload
	// isOfNewAccount says that the limits of new accounts apply to the write. newAccounts is nil unless they have a fixed share.
	isOfNewAccount bool
	newAccounts    *signup.Total
	// maxInTable is the table's own stored_bytes, or 0, and pendingInTable what is reserved of that.
	maxInTable     int64
	pendingInTable quota.Size
	// shortage is a lack of room that may end without the user's help.
	shortage error
	// isOverfull says that the prefix is too far beyond its limit to take another sibling.
	isOverfull bool
	// refusal is left to the engine, which ignores it if the write already counts.
	refusal error
}

// writePlan is the writes of one request of an end user. It belongs to one goroutine.
type writePlan struct {
	view   View
	user   userlimit.User
	writes []*plannedWrite
	// maxValue is the highest of the writes outside content tables.
	maxValue access.Size
}

// planWrites begins a request of n writes. The caller must finish the plan.
func (v View) planWrites(n int) (*writePlan, error) {
	p := &writePlan{view: v, user: v.limited()}
	v.countKeys(n)
	return p, v.gateway.users.CheckCPU(p.user)
}

// limitsOf returns the limits on a value and on a prefix, and the start of their names in the users file.
func (p *writePlan) limitsOf(w *plannedWrite) (value, stored access.Size, kind string) {
	stored = p.user.Limits.StoredBytes
	if w.isContent {
		stored, kind = p.user.Limits.ContentStoredBytes, "content_"
	}
	switch {
	case w.space != nil:
		stored = w.space.limit
	case w.isHeld && w.isContent:
		stored = p.user.Limits.ContentHeldBytes
	case w.isHeld:
		stored = p.user.Limits.HeldBytes
	}
	return p.view.valueLimitIn(w.table, w.maxValue), stored, kind
}

// setting returns the end of the name of the limit on a write's prefix.
func (w *plannedWrite) setting() string {
	switch {
	case w.space != nil:
		return "space_bytes"
	case w.isHeld:
		return "held_bytes"
	}
	return "stored_bytes"
}

// add admits a write, or refuses it with kv.ErrValueTooLarge or access.ErrQuotaExceeded.
func (p *writePlan) add(ctx context.Context, w plannedWrite) (_ *plannedWrite, err error) {
	g := p.view.gateway
	w.isContent = g.IsContentTable(w.table)
	w.counted = g.countedTable(w.table)
	if w.before, err = g.sizeOfKey(ctx, &w); err != nil {
		return nil, err
	}
	p.assignQuota(&w)
	if !w.isContent {
		p.maxValue = max(p.maxValue, w.maxValue)
		p.user.Limits.ValueBytes = p.maxValue // the limits on bases, siblings and merged values follow from it
	}
	p.applyPolicy(ctx, &w)
	if err = p.checkBase(&w); err == nil {
		err = p.grow(ctx, &w, w.size)
	}
	isOverLimit := errors.Is(err, kv.ErrValueTooLarge) || errors.Is(err, access.ErrQuotaExceeded)
	if err != nil && (!isOverLimit || !w.mayBeRepeated) {
		return nil, err
	}
	w.refusal = err
	p.writes = append(p.writes, &w)
	return &w, nil
}

// checkBase allows for a base that merges have made larger than any value.
func (p *writePlan) checkBase(w *plannedWrite) error {
	if limit := baseFactor * p.view.valueLimitIn(w.table, p.user.Limits.ValueBytes); w.baseSize > max(int64(limit), w.before.shown) {
		return fmt.Errorf("%w: the value that was edited has %d bytes, and a user may send %s of it (value_bytes): read the key again, and edit that",
			errTooLargeForUser, w.baseSize, limit)
	}
	return nil
}

// grow reserves what a write needs beyond its reservation, now that its value is known to have size bytes.
func (p *writePlan) grow(ctx context.Context, w *plannedWrite, size int64) (err error) {
	if mayOutliveLimit := size >= 0 && !w.hasLimitedTTL && p.view.tableLimits(w.table).TTL > 0; mayOutliveLimit {
		return errMayNotExpire
	}
	maxValue, _, kind := p.limitsOf(w)
	replaced := w.before.shown
	if w.before.isBag {
		replaced = 0
	}
	limit := max(int64(maxValue), replaced)
	if !w.isContent {
		limit = maxValueAfter(int64(maxValue), replaced)
	}
	if size > limit {
		return fmt.Errorf("%w: a user may write values of %s (%svalue_bytes), and this one has at least %d bytes: make it smaller",
			errTooLargeForUser, maxValue, kind, size)
	}
	growth := size - replaced
	if size >= 0 && (w.before.stored == 0 || w.before.isBag) {
		growth += quota.KeyOverhead + int64(len(w.key))
	}
	switch {
	case w.counted == nil:
		err = p.reserveEstimated(ctx, w, size, growth)
	case w.ofReader != nil:
		err = p.reserveForReader(w, size, growth)
	default:
		err = p.reserveCounted(w, size, growth)
	}
	if err == nil {
		w.size = size
	}
	return err
}

// maxValueAfter returns the limit on a value that replaces one of some size. Edits that different nodes have accepted can
// merge into more than a user may write. Whoever then adds a letter must not be refused.
func maxValueAfter(limit, replaced int64) int64 {
	if replaced <= limit {
		return limit
	}
	return max(replaced, siblingFactor*limit)
}

// MaxMergedBytes implements caller.MergeLimiter.
func (p *writePlan) MaxMergedBytes(table string, shown int) int {
	return int(maxValueAfter(int64(p.view.valueLimitIn(table, p.user.Limits.ValueBytes)), int64(shown)))
}

// reserveEstimated is reserveCounted for a store that does not count.
func (p *writePlan) reserveEstimated(ctx context.Context, w *plannedWrite, size, growth int64) error {
	_, limit, kind := p.limitsOf(w)
	storage, more := &p.view.gateway.storage, max(growth-w.reserved, 0)
	if size >= 0 && storage.NeedsMeasuring(w.prefix, more, int64(limit)) {
		if err := p.measure(ctx, w.prefix); err != nil && more > 0 {
			return err
		}
	}
	used, fits := storage.Reserve(w.prefix, more, int64(limit))
	if !fits {
		return quotaError(w, used+more, limit, kind)
	}
	w.reserved += more
	w.isOverfull = used > siblingFactor*int64(limit)
	return nil
}

func quotaError(w *plannedWrite, needed int64, limit access.Size, kind string) error {
	if w.space != nil { // the size would tell of spaces that the user is not in
		return fmt.Errorf("%w: with this write, %s would take more than %s (%sspace_bytes): delete some keys, or make them smaller",
			access.ErrQuotaExceeded, w.space.subject, limit, kind)
	}
	return fmt.Errorf("%w: with this write, %s would take about %dKiB, and the limit is %s (%s): delete some, or make them smaller",
		access.ErrQuotaExceeded, describePrefix(w.prefix), (needed+1023)>>10, limit, kind+w.setting())
}

func describePrefix(p userlimit.Prefix) string {
	if p.Prefix == "" {
		return "the keys in the table " + p.Table
	}
	return fmt.Sprintf("the keys that begin with %q in the table %s", p.Prefix, p.Table)
}

// measure adds up the keys of a prefix, at the user's expense.
func (p *writePlan) measure(ctx context.Context, prefix userlimit.Prefix) error {
	ctx, watch := withLocalReads(ctx), cputime.Start()
	defer func() { p.view.chargeScan(ctx, prefix.Table, watch.Elapsed()) }()
	var bytes int64
	for e, err := range p.view.gateway.store.Scan(ctx, prefix.Table, kv.Query{Deleted: true, Prefix: prefix.Prefix, AnyOrder: true}) {
		if err != nil {
			return err
		}
		bytes += sizeOfEntry(&e).stored
	}
	p.view.gateway.storage.SetMeasured(prefix, bytes)
	return nil
}

func withLocalReads(ctx context.Context) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
}

// sizeOfValue returns the size of a key with one value, or with none if bytes is negative.
func sizeOfValue(key string, bytes int64) keySize {
	if bytes < 0 {
		return keySize{}
	}
	return keySize{shown: bytes, stored: quota.KeyOverhead + int64(len(key)) + bytes}
}

// sizeOfKey reads the key of a write only if the store cannot tell its size, and never loads chunks.
func (g *Gateway) sizeOfKey(ctx context.Context, w *plannedWrite) (keySize, error) {
	table, key := w.table, w.key
	if w.counted != nil {
		if bytes, ok := w.counted.ValueBytes(key); ok {
			return sizeOfValue(key, bytes), nil
		}
	}
	var e kv.Entry
	var err error
	if ctx = withLocalReads(ctx); w.isContent {
		var value io.ReadSeekCloser
		if value, err = g.store.OpenValue(ctx, table, key); err == nil {
			opened, _ := value.(valueio.Opened)
			e, _ = opened.Entry, value.Close() // nothing has been read
		}
	} else {
		e, err = g.store.Get(ctx, table, key)
	}
	if errors.Is(err, kv.ErrNotFound) {
		err = nil
	}
	return sizeOfEntry(&e), err
}

// within returns the context for the writes.
func (p *writePlan) within(ctx context.Context) context.Context {
	return caller.WithEndUser(ctx, p.user.Name, p)
}

// Refusal implements caller.EndUser.
func (p *writePlan) Refusal(table, key string) error {
	if len(p.writes) <= push.MaxWrites { // a larger batch has none
		for _, w := range p.writes {
			if w.refusal != nil && w.key == key && w.table == table {
				return w.refusal
			}
		}
	}
	return nil
}

// MaxSiblingBytes implements caller.EndUser.
func (p *writePlan) MaxSiblingBytes(table, key string) int {
	if slices.ContainsFunc(p.writes, func(w *plannedWrite) bool { return w.isOverfull && w.key == key && w.table == table }) {
		return -1
	}
	return int(min(siblingFactor*p.view.valueLimitIn(table, p.user.Limits.ValueBytes), 2*kv.MaxValueBytes))
}

// Charge implements caller.EndUser.
func (p *writePlan) Charge(d time.Duration) { p.view.gateway.users.ChargeCPU(p.user, d) }

// finish accounts for the writes, whose request has ended with err.
func (p *writePlan) finish(ctx context.Context, err error) {
	var spent time.Duration
	for _, w := range p.writes {
		after := p.sizeAfter(ctx, w, err)
		p.release(w, after.stored-w.before.stored, err)
		spent += time.Duration(max(w.size, 0)) * timePerByte
		if isMerged := after.numSiblings > 1 && after != w.before; isMerged && !w.isContent {
			spent += w.mergeTime(after) + time.Duration(after.numSiblings)*timePerSibling
		}
	}
	p.Charge(spent)
}

// mergeTime returns what a write is charged for the merge of its key. The estimate alone would throttle two people who
// type in a long text, so the handler's real work counts if that is known and less.
func (w *plannedWrite) mergeTime(after keySize) time.Duration {
	// Each sibling is merged again, because a write at another node may have changed their order.
	bytes := time.Duration(after.stored + after.shown + w.baseSize + max(w.size, 0))
	estimate := bytes * timePerMergedByte
	if w.counted == nil {
		return estimate
	}
	return min(estimate, cmp.Or(w.counted.MergeTime(w.key), estimate))
}

// release ends the reservation of a write that has changed the size of its key, or has failed with err.
func (p *writePlan) release(w *plannedWrite, change int64, err error) {
	if w.counted == nil {
		p.view.gateway.storage.Finish(w.prefix, w.reserved, change)
		return
	}
	w.chargeFailedUpload(err)
	if w.newAccounts != nil {
		w.newAccounts.AddWritten(w.pending)
	}
	p.setPending(w, quota.Size{})
	if w.ofReader != nil {
		p.setPending(w.ofReader, quota.Size{})
	}
}

func (p *writePlan) sizeAfter(ctx context.Context, w *plannedWrite, err error) keySize {
	replaced := sizeOfValue(w.key, w.size)
	if w.isExact && !w.before.isBag && err == nil {
		return replaced
	}
	// A client that hangs up must not get its write for nothing.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	after, err := p.view.gateway.sizeOfKey(ctx, w)
	if err != nil {
		return replaced
	}
	return after
}

// abandon ends a plan of which nothing has been written. p may be nil.
func (p *writePlan) abandon() {
	if p == nil {
		return
	}
	for _, w := range p.writes {
		p.release(w, 0, nil)
	}
}

// writeLimited makes an end user's writes, all of which must be within the limits.
func (v View) writeLimited(ctx context.Context, writes []plannedWrite, write func(context.Context) (kv.Written, error)) (kv.Written, error) {
	endTurn, err := v.takeWriteTurn(ctx)
	if err != nil {
		return kv.Written{}, err
	}
	defer endTurn()
	p, err := v.planWrites(len(writes))
	for i := 0; i < len(writes) && err == nil; i++ {
		_, err = p.add(ctx, writes[i])
	}
	if err != nil {
		p.abandon()
		return kv.Written{}, err
	}
	written, err := write(p.within(ctx))
	p.finish(ctx, err)
	return written, p.explain(err)
}

func (v View) putLimited(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	kvs, o = v.limitLifetimes(ctx, table, kvs, o)
	writes := make([]plannedWrite, len(kvs))
	mayBeRepeated := len(kvs) == 1 && kv.CallOptionsOf(ctx).IdempotencyKey != "" && v.gateway.isInEngine(ctx, table)
	keys := make([]string, len(kvs))
	for i, item := range kvs {
		keys[i] = item.Key
		if len(item.Siblings)+len(item.Values) > 0 {
			return kv.Written{}, errImportByEndUser
		}
		writes[i] = plannedWrite{table: table, key: item.Key, size: int64(len(item.Value)), baseSize: baseSizeOf(o), isExact: o.Context == "", mayBeRepeated: mayBeRepeated}
		writes[i].hasLimitedTTL = true
	}
	return v.sparingFiles(ctx, table, keys, o, func(o kv.WriteOptions) (kv.Written, error) {
		return v.writeLimited(ctx, writes, func(ctx context.Context) (kv.Written, error) { return v.gateway.store.Put(ctx, table, kvs, o) })
	})
}

func (v View) deleteLimited(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	writes := make([]plannedWrite, len(keys))
	for i, key := range keys {
		writes[i] = plannedWrite{table: table, key: key, size: -1, baseSize: baseSizeOf(o), isExact: o.Context == ""}
	}
	return v.writeLimited(ctx, writes, func(ctx context.Context) (kv.Written, error) {
		return v.gateway.store.Delete(ctx, table, keys, o)
	})
}

func baseSizeOf(o kv.WriteOptions) int64 {
	if o.Base == nil {
		return 0
	}
	return int64(len(*o.Base))
}

// isInEngine reports whether the puts to a table go to a node's engine, which asks the plan for refusals.
func (g *Gateway) isInEngine(ctx context.Context, table string) bool {
	if g.node == nil {
		return false
	}
	isPlain, _ := g.store.IsPlainTable(withoutCallOptions(ctx), table)
	return isPlain
}

// putFromLimited refuses a value that is announced as too large before any of it is stored, and admits others as they arrive.
func (v View) putFromLimited(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error) {
	p, err := v.planWrites(1)
	if err != nil {
		return kv.Written{}, err
	}
	_, o = v.limitLifetimes(ctx, table, nil, o)
	w, err := p.add(ctx, plannedWrite{table: table, key: key, size: o.Internal.AnnouncedBytes, hasLimitedTTL: true})
	if err != nil {
		return kv.Written{}, err
	}
	// Only the bytes that arrive are reserved, so that a client cannot hold room by announcing them.
	if w.counted == nil { // grow never lowers an estimate
		v.gateway.storage.Finish(w.prefix, w.reserved, 0)
		w.reserved = 0
	}
	if err := p.grow(ctx, w, 0); err != nil {
		p.abandon()
		return kv.Written{}, err
	}
	if w.counted != nil {
		w.upload = w.counted.Ledger().BeginUpload()
	}
	limited := readerFunc(func(buffer []byte) (int, error) {
		n, err := value.Read(buffer)
		if refusal := p.grow(ctx, w, w.size+int64(n)); refusal != nil {
			return 0, refusal
		}
		if w.upload != nil {
			w.upload.Add(buffer[:n], errors.Is(err, io.EOF))
		}
		return n, err
	})
	written, err := v.gateway.store.PutFrom(p.within(ctx), table, key, limited, o)
	p.finish(ctx, err)
	return written, p.explain(err)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }
