package continuous

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

const (
	usedChunkBytes = int64(len(usedChunk{}))
	// maxChunksAtOnce bounds the memory of a check to about 40 MiB. More chunks are checked in groups.
	maxChunksAtOnce = 1 << 19
	// maxBadChunks is how many damaged chunks one full backup replaces. Missing, truncated and archived ones do not count.
	maxBadChunks = 1 << 16
)

func (s *scrubber) addChunks(ctx context.Context, list string) error {
	chunks, err := readAs[[]usedChunk](ctx, s.from, list)
	for _, c := range chunks {
		if err == nil {
			_, err = s.chunks.Write(c[:])
		}
	}
	return err
}

// checkChunks does not stop at a bad chunk, because the next full backup replaces only those that are known.
func (s *scrubber) checkChunks(ctx context.Context, last *entry) error {
	// The chunks of later entries are stored after the last one.
	pass := chunkPass{scrubber: s, nextSince: s.listed[last.name].Modified}
	for _, prefix := range chunkGroups(s.chunks.size / usedChunkBytes) {
		if err := pass.checkGroup(ctx, prefix); err != nil {
			return err
		}
	}
	if pass.firstBad == nil && pass.nextSince.After(s.chunksSince) {
		s.chunksSince = pass.nextSince
	}
	return pass.firstBad
}

// chunkGroups returns the prefixes of the names by which some chunks are divided into groups: none, 1, 16 or 256.
func chunkGroups(numChunks int64) (prefixes []string) {
	if numChunks == 0 {
		return nil
	}
	prefixes = []string{chunksFolder}
	for numDigits := 0; numDigits < 2 && numChunks > maxChunksAtOnce*int64(len(prefixes)); numDigits++ {
		var longer []string
		for _, prefix := range prefixes {
			for _, digit := range "0123456789abcdef" {
				longer = append(longer, prefix+string(digit))
			}
		}
		prefixes = longer
	}
	return prefixes
}

// chunkPass checks all chunks once.
type chunkPass struct {
	scrubber  *scrubber
	nextSince time.Time
	firstBad  error
}

func (p *chunkPass) checkGroup(ctx context.Context, prefix string) error {
	s := p.scrubber
	unseen, err := s.chunksWith(prefix)
	if err != nil {
		return err
	}
	err = each(s.from.Store.Walk(ctx, prefix), func(file objects.Info) error {
		s.numListed++
		id, _ := ref.ParseHash(path.Base(file.Name))
		size, isNeeded := unseen[id]
		if !isNeeded || file.Name != chunkName(id) {
			return nil
		}
		delete(unseen, id)
		return p.checkChunk(ctx, id, file, size)
	})
	if err != nil {
		return err
	}
	for id := range unseen {
		p.firstBad = cmp.Or[error](p.firstBad, &FileError{chunkName(id), missing})
	}
	return nil
}

// chunksWith returns the sizes of the needed chunks whose names have a prefix.
func (s *scrubber) chunksWith(prefix string) (map[ref.Hash]int64, error) {
	all, digits := bufio.NewReader(s.chunks.section(0, s.chunks.size)), strings.TrimPrefix(prefix, chunksFolder)
	sizes := map[ref.Hash]int64{}
	var c usedChunk
	for range s.chunks.size / usedChunkBytes {
		if _, err := io.ReadFull(all, c[:]); err != nil {
			return nil, err
		}
		if strings.HasPrefix(hex.EncodeToString(c[:1]), digits) {
			sizes[c.id()] = max(sizes[c.id()], c.storedSize())
		}
	}
	return sizes, nil
}

func (p *chunkPass) checkChunk(ctx context.Context, id ref.Hash, file objects.Info, size int64) error {
	s := p.scrubber
	s.numBytes += countedBytes(file)
	switch {
	case file.IsArchived:
		p.firstBad = cmp.Or[error](p.firstBad, &FileError{file.Name, archived})
		return nil
	case size != 0 && size != file.Size:
		p.firstBad = cmp.Or[error](p.firstBad, &FileError{file.Name, damaged})
		return nil
	}
	if !file.Modified.Before(p.nextSince) {
		p.nextSince = file.Modified.Add(time.Nanosecond)
	}
	isUnchanged := file.Modified.Before(s.chunksSince) && !s.bad.has(id)
	if isUnchanged && !s.isTurnOf(file.Name) {
		return nil
	}
	if err := s.throttle(ctx, file); err != nil {
		return err
	}
	_, err := s.from.read(ctx, file.Name)
	if err == nil {
		s.bad.remove(id)
		return nil
	}
	s.bad.add(id) // also after an error of the store, since replacing a chunk does no harm
	if !isFileError(err) {
		return err
	}
	p.firstBad = cmp.Or(p.firstBad, err)
	return nil
}

// badChunks has the chunks that could not be read back. An upload that uses one stores it again.
type badChunks struct {
	mu  sync.Mutex // guards ids
	ids map[ref.Hash]bool
}

func (b *badChunks) has(id ref.Hash) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ids[id]
}

// add makes room if it must, because a chunk that no key has any more is never stored again.
func (b *badChunks) add(id ref.Hash) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ids == nil {
		b.ids = map[ref.Hash]bool{}
	}
	for other := range b.ids {
		if len(b.ids) < maxBadChunks {
			break
		}
		delete(b.ids, other)
	}
	b.ids[id] = true
}

// some returns as many as an entry may have.
func (b *badChunks) some() []ref.Hash {
	const maxInEntry = 100
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.Collect(maps.Keys(b.ids))
	return all[:min(len(all), maxInEntry)]
}

func (b *badChunks) remove(id ref.Hash) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.ids, id)
}
