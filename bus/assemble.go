package bus

// maxSenders bounds the number of sender IDs that an assembler interns.
const maxSenders = 4096

// assembler reassembles the frames of one lane into payloads, in bounded memory: it keeps at most
// perSender incomplete payloads for each sender, and budget bytes in total. Beyond either limit it
// evicts the incomplete payload that has gone longest without a fragment. It is not safe for
// concurrent use.
type assembler struct {
	perSender int
	budget    int

	names    map[string]string
	partials map[partialKey]*partial
	bytes    int
	clock    uint64 // counts fragments; orders partials for eviction
	dropped  uint64
}

type partialKey struct {
	from   string
	number uint64
}

// partial is a payload that still lacks fragments. Its buffer is allocated at full size.
type partial struct {
	buf     []byte
	have    []bool // by fragment
	missing int
	used    uint64
}

func newAssembler(perSender, budget int) *assembler {
	return &assembler{
		perSender: perSender,
		budget:    budget,
		names:     make(map[string]string),
		partials:  make(map[partialKey]*partial),
	}
}

// take consumes one frame and returns the payload that it completes, if any. It takes ownership of
// raw.
func (a *assembler) take(raw []byte) (from string, payload []byte, ok bool) {
	f, err := decodeFrame(raw)
	if err != nil {
		a.dropped++
		return "", nil, false
	}
	from = a.name(f.from)
	if !f.fragment {
		return from, f.body, true
	}
	payload, ok = a.add(from, f)
	return from, payload, ok
}

// name interns from, so that frames from known senders do not allocate.
func (a *assembler) name(from []byte) string {
	if name, ok := a.names[string(from)]; ok {
		return name
	}
	if len(a.names) >= maxSenders {
		clear(a.names)
	}
	name := string(from)
	a.names[name] = name
	return name
}

func (a *assembler) add(from string, f frame) ([]byte, bool) {
	key := partialKey{from: from, number: f.number}
	p := a.partials[key]
	if p == nil {
		p = a.start(key, f.total)
	}
	i := f.offset / fragmentSize
	if len(p.buf) != f.total || p.have[i] {
		a.dropped++
		return nil, false
	}
	a.clock++
	p.used = a.clock
	p.have[i] = true
	p.missing--
	copy(p.buf[f.offset:], f.body)
	if p.missing > 0 {
		return nil, false
	}
	a.remove(key)
	return p.buf, true
}

// start makes room for a payload of total bytes and allocates it.
func (a *assembler) start(key partialKey, total int) *partial {
	for a.count(key.from) >= a.perSender {
		a.evict(func(k partialKey) bool { return k.from == key.from })
	}
	for len(a.partials) > 0 && a.bytes+total > a.budget {
		a.evict(func(partialKey) bool { return true })
	}
	fragments := (total + fragmentSize - 1) / fragmentSize
	p := &partial{buf: make([]byte, total), have: make([]bool, fragments), missing: fragments}
	a.partials[key] = p
	a.bytes += total
	return p
}

func (a *assembler) count(from string) int {
	n := 0
	for key := range a.partials {
		if key.from == from {
			n++
		}
	}
	return n
}

// evict drops the least recently used partial among those that match.
func (a *assembler) evict(match func(partialKey) bool) {
	var oldest partialKey
	var found *partial
	for key, p := range a.partials {
		if match(key) && (found == nil || p.used < found.used) {
			oldest, found = key, p
		}
	}
	a.remove(oldest)
	a.dropped++
}

func (a *assembler) remove(key partialKey) {
	a.bytes -= len(a.partials[key].buf)
	delete(a.partials, key)
}
