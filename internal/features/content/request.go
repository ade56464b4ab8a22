package content

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// Op is the kind of a request. The numbers are part of the protocol between nodes.
type Op int

// The kinds of request. Each may be served more than once.
const (
	// OpStore leaves a good copy of one chunk at the member, if it has one or is sent the data.
	OpStore Op = 1
	// OpConfirm asks which chunks the member has, once the writes of a position are on its disk.
	OpConfirm Op = 2
	// OpFetch asks for the data of one chunk.
	OpFetch Op = 3
	// OpOpenPuts asks which of the chunks the member's open puts use.
	OpOpenPuts Op = 4
	// OpHas asks which chunks the member has. It promises nothing.
	OpHas Op = 5
	// OpStatus asks for the member's status.
	OpStatus Op = 6
	// OpEmptyHash asks for the content hash of the empty value, which identifies the content key.
	OpEmptyHash Op = 7
)

// maxHashes is the number of chunks that one request asks about.
const maxHashes = 4096

// Request is a request of one member to another.
type Request struct {
	Op       Op         `cbor:"1,keyasint"`
	Hashes   []ref.Hash `cbor:"2,keyasint,omitempty"`
	Position []byte     `cbor:"3,keyasint,omitempty"`
	// Size is the size of the chunk that is stored or fetched, for flow control.
	Size      int32 `cbor:"4,keyasint,omitempty"`
	IsHandoff bool  `cbor:"5,keyasint,omitempty"`
	// Sizes has the size of each chunk of an OpHas, or is empty. Releases before 13 ignore it, and the
	// next two fields.
	Sizes []int32 `cbor:"6,keyasint,omitempty"`
	// With OpStatus, WantsRoom asks for Response.Room, and Collects starts a collection; see room.go.
	WantsRoom bool `cbor:"7,keyasint,omitempty"`
	Collects  bool `cbor:"8,keyasint,omitempty"`
	// OrLost makes an OpHas also answer yes for the chunks that the member knows to be lost. Releases
	// before 13 ignore it.
	OrLost bool `cbor:"9,keyasint,omitempty"`
	// Data travels after the encoded fields, which saves copying it.
	Data []byte `cbor:"-"`
}

// Response is the answer to a Request.
type Response struct {
	// Error says why the request failed. IsMissing and IsFull identify the errors of chunkstore.
	Error     string `cbor:"1,keyasint,omitempty"`
	IsMissing bool   `cbor:"2,keyasint,omitempty"`
	IsFull    bool   `cbor:"3,keyasint,omitempty"`
	// Answers has one element for each chunk that the request asked about.
	Answers []bool            `cbor:"4,keyasint,omitempty"`
	Status  *kv.ContentStatus `cbor:"5,keyasint,omitempty"`
	// IsLeaving says that the request failed because the member is leaving the cluster.
	IsLeaving bool `cbor:"6,keyasint,omitempty"`
	// IsMemoryFull narrows IsFull: it is the member's memory that has no room.
	IsMemoryFull bool   `cbor:"7,keyasint,omitempty"`
	Room         *Room  `cbor:"8,keyasint,omitempty"`
	Data         []byte `cbor:"-"`
}

// ErrDown means that a member is not connected.
var ErrDown = errors.New("it is down")

var (
	errNotReady  = errors.New("it is not ready")
	errLeaving   = errors.New("it is leaving the cluster")
	errLostKeys  = errors.New("it reports lost keys")
	errMalformed = errors.New("a message was not understood")
)

// Serve answers a request of another member.
func (n *Node) Serve(ctx context.Context, r Request) Response {
	out, err := n.serve(ctx, r)
	if err != nil {
		return Response{
			Error: err.Error(), IsLeaving: errors.Is(err, errLeaving), IsMemoryFull: errors.Is(err, errMemoryFull),
			IsMissing: errors.Is(err, chunkstore.ErrMissing), IsFull: errors.Is(err, chunkstore.ErrFull),
		}
	}
	return out
}

func (n *Node) serve(ctx context.Context, r Request) (out Response, err error) {
	switch isOfOne := len(r.Hashes) == 1; {
	case r.Op == OpStore && isOfOne:
		err = n.serveStore(r)
	case r.Op == OpConfirm:
		out.Answers, err = n.serveConfirm(ctx, r)
	case r.Op == OpFetch && isOfOne:
		out.Data, err = n.store.Read(r.Hashes[0])
	case r.Op == OpOpenPuts:
		out.Answers, err = n.serveOpenPuts(r)
	case r.Op == OpHas:
		out.Answers = n.serveHas(r)
	case r.Op == OpStatus:
		out.Status, out.Room = new(n.Status()), n.serveRoom(r)
	case r.Op == OpEmptyHash:
		out.Data = n.emptyHash()
	default:
		err = errMalformed
	}
	return out, err
}

func answer(hashes []ref.Hash, is func(ref.Hash) bool) []bool {
	answers := make([]bool, len(hashes))
	for i, h := range hashes {
		answers[i] = is(h)
	}
	return answers
}

func (n *Node) serveHas(r Request) []bool {
	if len(r.Sizes) != len(r.Hashes) {
		return answer(r.Hashes, n.store.Has)
	}
	answers := make([]bool, len(r.Hashes))
	for i, h := range r.Hashes {
		answers[i] = n.store.HasAs(h, r.Sizes[i]) || r.OrLost && n.isLost(h)
	}
	return answers
}

// keep protects the chunks of a request from the running collection, since the sender relies on them.
func (n *Node) keep(r Request) error {
	switch {
	case n.isLeaving.Load():
		return errLeaving
	case !n.cluster.Ready():
		return errNotReady
	}
	for _, h := range r.Hashes {
		n.store.Keep(h)
	}
	return nil
}

func (n *Node) serveStore(r Request) error {
	if err := n.keep(r); err != nil {
		return err
	}
	err := n.ensure(r.Hashes[0], r.Data, !r.IsHandoff)
	if err == nil {
		n.noteFound(r.Hashes[0])
	}
	if err == nil && r.IsHandoff && len(r.Data) > 0 {
		n.cfg.Counters.RepairedChunks.Add(1)
	}
	return err
}

// ensure is the store's Ensure within the node's memory, with an alarm if it fails.
func (n *Node) ensure(h ref.Hash, data []byte, isPut bool) error {
	err := errMemoryFull
	if len(data) == 0 || n.hasMemoryFor(h, len(data), isPut) {
		err = n.store.Ensure(h, data)
	}
	if err != nil && !errors.Is(err, chunkstore.ErrMissing) {
		n.alarm("a chunk cannot be stored", err)
	}
	return err
}

func (n *Node) serveConfirm(ctx context.Context, r Request) ([]bool, error) {
	if err := n.cluster.Await(ctx, r.Position); err != nil {
		return nil, err
	}
	if err := n.cluster.Sync(ctx); err != nil {
		return nil, err
	}
	// The order matters: a collection that marks the chunks after this will find their references.
	if err := n.keep(r); err != nil {
		return nil, err
	}
	answers := answer(r.Hashes, n.store.Has)
	if slices.Contains(answers, false) && !n.store.Usage().IsFull {
		n.NoteLoss()
	}
	return answers, nil
}

// serveOpenPuts refuses while this node's references are incomplete, which stops all collections.
func (n *Node) serveOpenPuts(r Request) ([]bool, error) {
	switch {
	case !n.cluster.Ready():
		return nil, errNotReady
	case n.cfg.HasLostKeys():
		return nil, errLostKeys
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return answer(r.Hashes, func(h ref.Hash) bool { return n.open[h] > 0 }), nil
}

// call has a member, which may be this one, serve a request. The error names the member.
func (n *Node) call(ctx context.Context, m source.Member, r Request) (out Response, err error) {
	switch {
	case m.Name == n.cfg.Name:
		out, err = n.serve(ctx, r)
	case m.IsConnected:
		out, err = n.cfg.Network.Call(ctx, m.ID, r)
	default:
		err = ErrDown
	}
	switch {
	case out.IsMissing:
		err = chunkstore.ErrMissing
	case out.IsMemoryFull:
		err = errMemoryFull
	case out.IsFull:
		err = chunkstore.ErrFull
	case out.IsLeaving:
		err = errLeaving
	case out.Error != "":
		err = errors.New(out.Error)
	case err == nil:
		return out, nil
	}
	return Response{}, fmt.Errorf("node %s: %w", m.Name, err)
}

// ask asks a member about any number of chunks, and returns those for which it answers yes.
func (n *Node) ask(ctx context.Context, m source.Member, r Request) (yes []ref.Hash, err error) {
	for rest := r.Hashes; len(rest) > 0; rest = rest[len(r.Hashes):] {
		r.Hashes = rest[:min(len(rest), maxHashes)]
		out, err := n.call(ctx, m, r)
		if err != nil {
			return nil, err
		}
		if len(out.Answers) != len(r.Hashes) {
			return nil, fmt.Errorf("node %s: %w", m.Name, errMalformed)
		}
		for i, h := range r.Hashes {
			if out.Answers[i] {
				yes = append(yes, h)
			}
		}
	}
	return yes, nil
}

// copiesAt returns those of the chunks that a member has in the right size.
func (n *Node) copiesAt(ctx context.Context, m source.Member, chunks []ref.Chunk) (map[ref.Hash]bool, error) {
	return n.askHas(ctx, m, chunks, false)
}

func (n *Node) askHas(ctx context.Context, m source.Member, chunks []ref.Chunk, orLost bool) (map[ref.Hash]bool, error) {
	has := map[ref.Hash]bool{}
	for batch := range slices.Chunk(chunks, maxHashes) {
		r := Request{Op: OpHas, OrLost: orLost}
		for _, c := range batch {
			r.Hashes, r.Sizes = append(r.Hashes, c.Hash), append(r.Sizes, c.Size)
		}
		yes, err := n.ask(ctx, m, r)
		if err != nil {
			return nil, err
		}
		for _, h := range yes {
			has[h] = true
		}
	}
	return has, nil
}

// storeAt sends a store request. If it has no data and the member needs them, load supplies them.
func (n *Node) storeAt(ctx context.Context, m source.Member, r Request, load func() ([]byte, error)) error {
	_, err := n.call(ctx, m, r)
	if errors.Is(err, chunkstore.ErrMissing) {
		if r.Data, err = load(); err == nil {
			_, err = n.call(ctx, m, r)
		}
	}
	return err
}
