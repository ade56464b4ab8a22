package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// opKind is the kind of operation that a home performs.
type opKind int

const (
	// opWrite writes all keys or none.
	opWrite opKind = iota
	// opIncr adds to the number at a key.
	opIncr
	// opAcquireLease takes the lease on a key, which makes other requests for it wait. The lease
	// ends with the request whose Lease field refers to it: a write, or opReleaseLease, which
	// writes nothing.
	opAcquireLease
	opReleaseLease
)

// operation describes what a client wants from the homes of some keys. It is part of requestFrame.
type operation struct {
	_     struct{} `cbor:",toarray"`
	Table string
	Epoch uint64
	Kind  opKind
	Level kv.AckLevel
	// Lease is the number of the request that acquired the lease that this one releases, or 0.
	Lease uint64
	// By is the increment. If SetsExpiry is set, an existing key that has no expiry time gets the
	// write's.
	By         int64
	SetsExpiry bool
	// TTL is the time to live of the only value. If it is 0, the write carries its own expiry time,
	// or none.
	TTL time.Duration

	// batch replaces the writes, and must be answered within timeout. Both travel in a batchFrame.
	batch   *redis.Batch
	timeout time.Duration
	// user is the one on whose behalf the operation is made, if any. It travels in a userRequestFrame.
	user string
	// skipsCheck and omitsResult are those of writeRequest. They do not travel.
	skipsCheck, omitsResult bool
}

// operationFor returns a write operation with the given options.
func operationFor(t *table, o kv.WriteOptions) operation {
	return operation{Level: orDefault(o.Ack, t.options.Ack), skipsCheck: o.Internal.IsErasure, omitsResult: o.Internal.OmitsResult}
}

// writes reports whether the operation changes data, and so must not be performed twice.
func (op operation) writes() bool { return op.Kind == opWrite || op.Kind == opIncr && op.By != 0 }

// requestFrame asks a home to decide an operation. It is resent until it is answered.
type requestFrame struct {
	_ struct{} `cbor:",toarray"`
	// Number is the sender's request number. It no longer waits for any below Floor.
	Number, Floor     uint64
	Retirements, View uint64
	// Final says that the sender cannot reach the home, so the receiver decides even if it is not
	// the home.
	Final     bool
	Operation operation
	Writes    []sentWrite
	Objects   []mutationGroup

	// edits travel in an editRequestFrame.
	edits []sentEdit
}

// sentWrite is the wire form of a replica.Write. Has is the version tag of the sender's versions of
// the key.
type sentWrite struct {
	_        struct{} `cbor:",toarray"`
	Key, Has []byte
	// Versions holds one version, or the siblings of a fork.
	Versions []sentVersion
	Base     *sentVersion
	New      bool
	If       []sentSeen
}

type sentVersion struct {
	_       struct{} `cbor:",toarray"`
	Value   []byte
	Deleted bool
	Expires replica.Instant
}

// sentSeen is the wire form of a replica.Precondition. Nil fields stay nil.
type sentSeen struct {
	_       struct{} `cbor:",toarray"`
	Context []clock.Dot
	Tag     []byte
	Whole   bool
}

// answerFrame is the outcome of a request.
type answerFrame struct {
	_                   struct{} `cbor:",toarray"`
	Number, Retirements uint64
	// Errors has a bit set for each of wireErrors that the error matches. Reason is its text.
	Errors  uint64
	Reason  string
	Homes   []clock.Actor
	Acked   int
	Count   int64
	Time    replica.Instant
	Results []sentResult
	Objects []mutationGroup

	// result travels in a batchAnswerFrame.
	result *redis.Result
	// dots travel in an editAnswerFrame.
	dots [][]clock.Dot
}

// sentResult is the wire form of a replica.Written. Previous is an encoded delta, or nil if the
// requester had the same versions.
type sentResult struct {
	_                struct{} `cbor:",toarray"`
	New              bool
	Previous         []byte
	Current, Context []clock.Dot
}

// homeShutdownFrame is the last frame of a home that shuts down. Of the receiver's requests from
// Floor on, it has decided those listed, and will never decide another.
type homeShutdownFrame struct {
	_       struct{} `cbor:",toarray"`
	Floor   uint64
	Decided []uint64
}

// handoffFrame asks for the objects of keys, except for those whose versions match the tag in Has.
type handoffFrame struct {
	_         struct{} `cbor:",toarray"`
	Number    uint64
	Table     string
	Epoch     uint64
	Keys, Has [][]byte
}

// handoffReplyFrame answers a handoffFrame.
type handoffReplyFrame struct {
	_                   struct{} `cbor:",toarray"`
	Number, Retirements uint64
	Objects             []mutationGroup
}

// wireErrors lists the errors that still match errors.Is after they cross the network. Their
// positions are part of the wire format.
func wireErrors() []error {
	return []error{
		errNotHome, errBusy, errHasSiblings, kv.ErrConflict, replica.ErrBehind, kv.ErrBadContext, kv.ErrTooManySiblings, kv.ErrNoQuorum,
		kv.ErrOverloaded, kv.ErrNotAcknowledged, kv.ErrClosed, kv.ErrNotNumber, kv.ErrValueTooLarge, kv.ErrDiskFull, kv.ErrNotReady,
		kv.ErrMemoryFull, kv.ErrErased,
	}
}

// sendWrite encodes a write for a sender that has the given versions of the key.
func sendWrite(w replica.Write, has []replica.Version) sentWrite {
	out := sentWrite{Key: []byte(w.Key), Has: []byte(replica.VersionTagOf(has))}
	for _, seen := range w.If {
		s := sentSeen{Context: append(dotsOf(seen.Context), dotsOf(seen.Over)...), Whole: seen.Whole}
		if seen.Standing != nil {
			s.Tag = []byte(*seen.Standing)
		}
		out.If = append(out.If, s)
	}
	if w.Fork == nil {
		out.Versions = []sentVersion{{Value: w.Value, Deleted: w.Delete, Expires: w.Ends}}
		return out
	}
	for _, v := range w.Fork.Siblings {
		out.Versions = append(out.Versions, sentVersion{Value: v.Value, Deleted: v.Deleted, Expires: v.Ends})
	}
	if out.New = w.Fork.New; w.Fork.Base != nil {
		out.Base = &sentVersion{Value: w.Fork.Base.Value, Deleted: w.Fork.Base.Deleted}
	}
	return out
}

// write is the inverse of sendWrite.
func (s sentWrite) write(at *store) (replica.Write, error) {
	w := replica.Write{Key: string(s.Key)}
	for _, sent := range s.If {
		seen := replica.Precondition{Context: contextOf(sent.Context), Whole: sent.Whole}
		if seen.Over = at.takeRetired(seen.Context); sent.Tag != nil {
			seen.Standing = new(replica.VersionTag(sent.Tag))
		}
		w.If = append(w.If, seen)
	}
	if len(s.Versions) == 1 {
		w.Value, w.Delete, w.Ends = s.Versions[0].Value, s.Versions[0].Deleted, s.Versions[0].Expires
		return w, cmp.Or(tablerules.CheckKey(w.Key), checkValue(w.Key, w.Value))
	}
	w.Fork = &replica.Fork{New: s.New}
	for _, v := range s.Versions {
		w.Fork.Siblings = append(w.Fork.Siblings, v.version())
	}
	if s.Base != nil {
		w.Fork.Base = new(s.Base.version())
	}
	if replica.IsAbsent(w.Fork.Siblings) {
		return w, kv.ErrBadSiblings
	}
	return w, tablerules.CheckKey(w.Key)
}

func (v sentVersion) version() replica.Version {
	if v.Deleted {
		return replica.Version{Deleted: true}
	}
	return replica.Version{Value: v.Value, Ends: v.Expires}
}

// sendAnswer encodes an answer for a requester whose versions of the keys have the given tags.
func sendAnswer(a answer, has []replica.VersionTag) *answerFrame {
	f := &answerFrame{Homes: a.homes, Acked: a.acked, Count: a.count, Time: a.time, result: a.result}
	if a.err != nil {
		f.Reason = strings.ToValidUTF8(a.err.Error(), "?")
		for bit, known := range wireErrors() {
			if errors.Is(a.err, known) {
				f.Errors |= 1 << bit
			}
		}
	}
	for i, d := range a.done {
		f.Results = append(f.Results, sendResult(d, has[i]))
	}
	return f
}

func sendResult(d replica.Written, has replica.VersionTag) sentResult {
	r := sentResult{New: d.New, Context: dotsOf(d.Context)}
	if replica.VersionTagOf(d.Previous) != has {
		previous := replica.Delta{Base: d.Context, Objects: []replica.Packed{{Object: replica.Object{Versions: d.Previous}}}}.WithoutAuthors()
		if len(d.Previous) > 1 {
			// The requester merges these versions and caches the result. After a repeated write they are still the key's
			// siblings, so without their stamps its readers would get another value than everybody else.
			previous = previous.WithNotes()
		}
		r.Previous = previous.AppendBinary(nil)
	}
	if !replica.IsAbsent(d.Versions) {
		for _, v := range d.Versions {
			r.Current = append(r.Current, v.Dot)
		}
	}
	return r
}

// answer is the inverse of sendAnswer. Of the current versions it has only the dots.
func (f answerFrame) answer(had [][]replica.Version) (answer, error) {
	a := answer{homes: f.Homes, acked: f.Acked, count: f.Count, time: f.Time, err: f.err(), result: f.result}
	if len(f.Results) > 0 && len(f.Results) != len(had) || len(f.Homes) > 0 && len(f.Homes) != len(had) {
		return a, fmt.Errorf("%w: an answer about other keys than were asked for", errFrame)
	}
	for i, r := range f.Results {
		d := replica.Written{Dot: f.dotOf(i), New: r.New, Previous: had[i], Context: contextOf(r.Context)}
		for _, dot := range r.Current {
			d.Versions = append(d.Versions, replica.Version{Dot: dot})
		}
		if r.Previous != nil {
			delta, err := replica.ParseDelta(r.Previous)
			if err != nil || len(delta.Objects) != 1 {
				return a, errors.Join(errFrame, err)
			}
			d.Previous = delta.Objects[0].Object.Versions
		}
		a.done = append(a.done, d)
	}
	return a, nil
}

// dotOf returns the dot of a write, or the zero Dot if the home has not told it.
func (f answerFrame) dotOf(write int) clock.Dot {
	if f.dots == nil || len(f.dots[write]) == 0 {
		return clock.Dot{}
	}
	return f.dots[write][0]
}

func (f answerFrame) err() error {
	if f.Reason == "" {
		return nil
	}
	err := &reword.Error{Text: f.Reason}
	for bit, known := range wireErrors() {
		if f.Errors&(1<<bit) != 0 {
			err.As = append(err.As, known)
		}
	}
	return err
}

func dotsOf(c clock.Context) []clock.Dot {
	if c == nil {
		return nil
	}
	out := make([]clock.Dot, 0, len(c))
	for _, a := range clock.SortedActors(c) {
		out = append(out, clock.Dot{Actor: a, Counter: c[a]})
	}
	return out
}

func contextOf(dots []clock.Dot) clock.Context {
	if dots == nil {
		return nil
	}
	out := make(clock.Context, len(dots))
	for _, d := range dots {
		if !d.Actor.IsZero() {
			out[d.Actor] = d.Counter
		}
	}
	return out
}

const (
	// maxHomeBytes bounds the keys and values of a forwarded batch, and separately the objects
	// attached to a frame. Both together must fit in one payload.
	maxHomeBytes = 24 << 20
	// resendAfter is the time after which a small frame counts as lost. Each byte adds a
	// microsecond.
	resendAfter = 200 * time.Millisecond
)

// piggyback attaches objects to the frames of the home protocol, so that they arrive with the
// request or answer rather than by ordinary replication.
type piggyback struct {
	*env

	members    *membership
	retirement *retirement
	outgoing   *outgoing
	audit      *audit
}

// pack encodes the local versions of the keys for the member to. It omits the keys of which that
// member is known to have everything.
func (pb piggyback) pack(table string, epoch uint64, keys []string, to clock.Actor) (out []mutationGroup) {
	t, err := pb.shared.store.tableAt(table, epoch)
	if err != nil || !t.isReplicated() {
		return nil
	}
	var byPart [Partitions][]string
	for _, key := range keys {
		i := t.partition(key).id.Index
		byPart[i] = append(byPart[i], key)
	}
	room := maxHomeBytes
	for i, p := range t.parts {
		if len(byPart[i]) == 0 || room <= 0 || pb.audit.withholds(p) {
			continue
		}
		p.view(func(r *replica.Replica) {
			if news := slices.DeleteFunc(byPart[i], func(key string) bool { return r.KnowsKey(to, key) }); len(news) > 0 {
				out = append(out, mutationGroup{ID: p.id, Delta: r.Pack(news, room).WithPatches().AppendBinary(nil)})
				room -= len(out[len(out)-1].Delta)
			}
		})
	}
	return out
}

// join merges the objects that a member has attached. It refuses them while this node lacks some of
// that member's retirement records, or has no room for them; the frame must then be resent. If an edit lacks its
// parent, the error is an earlyObjectsError, for which the frame is parked.
func (pb piggyback) join(from clock.Actor, records uint64, objects []mutationGroup) (joined bool, err error) {
	if !pb.retirement.knowsRetirementsOf(from, records) {
		return false, nil
	}
	for _, g := range objects {
		applied, err := pb.outgoing.applyFitting(g, fromRequest)
		if err == nil && applied.awaitedParent != nil {
			return false, &earlyObjectsError{*applied.awaitedParent}
		}
		if !applied.hasAll {
			return false, err
		}
	}
	return true, nil
}

// transmit sends a frame without waiting for the disk, as for mutations, and returns its estimated
// transit time. Large frames take the bulk lane, so that they do not delay heartbeats.
func (pb piggyback) transmit(to clock.Actor, kind frameKind, msg any) time.Duration {
	f := Transmit{To: to.String(), Lane: LaneFast, Payload: pb.shared.codec.frame(kind, msg), early: true}
	if len(f.Payload) > frameBytes {
		f.Lane = LaneBulk
	}
	pb.do(f)
	return time.Duration(len(f.Payload)) * time.Microsecond
}

func keysOf(ws []replica.Write) []string {
	keys := make([]string, len(ws))
	for i, w := range ws {
		keys[i] = w.Key
	}
	return keys
}
