package issuer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/durable"
)

const (
	// refreshInterval is how long a key that its provider has withdrawn may remain valid.
	refreshInterval = time.Hour
	// retryInterval follows a failed fetch. It is also the least time between two fetches for unknown keys,
	// which anyone can cause.
	retryInterval = time.Minute
	// firstRetryInterval replaces it while there are no keys, so that nobody can log in.
	firstRetryInterval = 5 * time.Second
)

// Errors of Source.Verify.
var (
	ErrBadSignature = errors.New("the token is not signed with a key of its issuer")
	ErrNoKeys       = errors.New("the keys of the token's issuer cannot be fetched")
	// ErrUnknownKey means that the token may be valid, but that it is too early to ask the provider again.
	ErrUnknownKey = errors.New("the node does not know the token's key yet")
)

// Source keeps the current keys of one issuer. It keeps the last good set when a fetch fails, and stores it
// on disk, so that a node can start during an outage of the provider. It is safe for concurrent use.
type Source struct {
	location Location
	copyPath string // empty if the keys are not stored
	log      *slog.Logger
	keys     atomic.Pointer[KeySet]
	// isFailing mirrors failure for those who must not wait for a fetch. isDue overrides nextRefresh.
	isFailing, isDue atomic.Bool

	// fetching is a lock that can be waited for with a context. It guards the fields below.
	fetching chan struct{}
	raw      []byte // what keys was parsed from
	failure  error  // of the last fetch
	isStored bool
	// previous is the set before the last change, so it has the keys that were withdrawn.
	previous *KeySet
	// nextRefresh is when Refresh fetches again. The others are when Verify may, by whether it knows the name of the
	// token's key. They are separate so that a wrong signature cannot delay a new key.
	nextRefresh, nextForKnown, nextForUnknown time.Time
}

// Open returns the source of a checked location. It reads a file at once, and fails if that is invalid. Keys
// from the network are stored in dir, unless that is empty, and Open reads them from there.
func Open(l Location, dir string, log *slog.Logger) (*Source, error) {
	s := &Source{location: l, log: log, fetching: make(chan struct{}, 1)}
	if l.url() == "" {
		return s, s.load(context.Background())
	}
	if dir == "" {
		return s, nil
	}
	name := sha256.Sum256([]byte(l.Issuer + "\n" + l.Keys))
	s.copyPath = filepath.Join(dir, fmt.Sprintf("%x.json", name[:8]))
	raw, err := readFile(s.copyPath)
	if err == nil {
		err = s.set(raw)
	}
	if s.isStored = err == nil; err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("the stored keys of an issuer are unreadable, and will be fetched again", "file", s.copyPath, "error", err)
	}
	return s, nil
}

// IsRemote reports whether the keys come from the network.
func (s *Source) IsRemote() bool { return s.location.url() != "" }

// Keys returns the current set, or nil. The pointer changes only when the keys do.
func (s *Source) Keys() *KeySet { return s.keys.Load() }

// IsFailing reports whether the last fetch has failed.
func (s *Source) IsFailing() bool { return s.isFailing.Load() }

// MakeDue lets the next Refresh fetch the keys.
func (s *Source) MakeDue() { s.isDue.Store(true) }

// Verify returns the key that has signed a token. If no known key has, it fetches them again, because the
// provider may have rotated them.
func (s *Source) Verify(ctx context.Context, t *Token, now time.Time) (KeyID, error) {
	tried := s.Keys()
	if id, ok := tried.verify(t); ok {
		return id, nil
	}
	if err := s.lock(ctx); err != nil {
		return KeyID{}, err
	}
	isKnown := s.Keys().hasNameOf(t) || s.previous.hasNameOf(t)
	next := &s.nextForUnknown
	if isKnown { // some providers give a new key the name of the old one
		next = &s.nextForKnown
	}
	mayFetch := !s.IsRemote() || !now.Before(*next)
	if s.Keys() == tried && mayFetch {
		s.fetchLocked(context.WithoutCancel(ctx), now) // other logins are waiting for the result
		*next = now.Add(s.retryInterval())
	}
	current, failure := s.Keys(), s.failure
	s.unlock()
	if current != tried {
		if id, ok := current.verify(t); ok {
			return id, nil
		}
	}
	if failure != nil {
		return KeyID{}, fmt.Errorf("%w: %w", ErrNoKeys, failure)
	}
	// A stranger has caused this minute's fetch with an invented key, and then the provider has rotated its keys.
	if !mayFetch && !isKnown {
		return KeyID{}, ErrUnknownKey
	}
	return KeyID{}, current.refusal(t)
}

// Refresh fetches the keys if that is due. Call it every few seconds.
func (s *Source) Refresh(ctx context.Context, now time.Time) {
	if s.lock(ctx) != nil {
		return
	}
	defer s.unlock()
	if s.isDue.Swap(false) || !now.Before(s.nextRefresh) {
		s.fetchLocked(ctx, now)
	}
}

func (s *Source) lock(ctx context.Context) error {
	select {
	case s.fetching <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Source) unlock() { <-s.fetching }

func (s *Source) retryInterval() time.Duration {
	if s.Keys() == nil {
		return firstRetryInterval
	}
	return retryInterval
}

func (s *Source) fetchLocked(ctx context.Context, now time.Time) {
	before := s.Keys()
	err := s.load(ctx)
	if ctx.Err() != nil { // the node is stopping
		return
	}
	switch {
	case err != nil && s.failure == nil:
		s.log.Warn("the keys of an issuer cannot be fetched, so only tokens with known keys are accepted", "has_keys", s.Keys() != nil, "error", err)
	case s.Keys() != before && s.Keys().CheckNotEmpty() != nil:
		s.log.Warn("an issuer has no keys, so all its tokens are refused", "error", s.Keys().CheckNotEmpty())
	case err == nil && s.failure != nil:
		s.log.Info("the keys of an issuer were fetched again")
	}
	s.isFailing.Store(err != nil)
	if s.failure = err; err != nil {
		s.nextRefresh = now.Add(s.retryInterval())
		return
	}
	s.nextRefresh = now.Add(refreshInterval)
	if err := s.store(); err != nil {
		s.log.Warn("the keys of an issuer cannot be stored, so a restart will need the provider", "error", err)
	}
}

func (s *Source) load(ctx context.Context) error {
	raw, err := s.location.fetch(ctx)
	if err != nil {
		return err
	}
	if err := s.set(raw); err != nil {
		return fmt.Errorf("%s: %w", s.name(), err)
	}
	return nil
}

// name returns the file or URL of the keys, for messages.
func (s *Source) name() string {
	if s.IsRemote() {
		return s.location.url()
	}
	return s.location.Keys + s.location.Secret
}

func (s *Source) set(raw []byte) error {
	if s.Keys() != nil && bytes.Equal(raw, s.raw) {
		return nil
	}
	parse := parseKeySet
	if s.location.Secret != "" {
		parse = parseSecret
	}
	keys, err := parse(raw)
	if err == nil && !s.IsRemote() && len(keys.skipped) > 0 {
		err = keys.CheckNotEmpty() // an operator who withdraws all keys leaves the list empty, so this is the wrong file
	}
	if err == nil {
		s.raw, s.isStored = raw, false
		s.previous = s.keys.Swap(keys)
	}
	return err
}

// store replaces the copy on disk atomically.
func (s *Source) store() error {
	if s.copyPath == "" || s.isStored {
		return nil
	}
	if err := durable.MakeFolder(filepath.Dir(s.copyPath)); err != nil {
		return err
	}
	err := durable.WriteFile(s.copyPath, s.raw)
	s.isStored = err == nil
	return err
}
