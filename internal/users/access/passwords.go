package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// maxHashing limits concurrent bcrypt runs, and maxPending the logins that are running or
	// waiting for one.
	maxHashing = 2
	maxPending = 128
	// A host may try maxGuesses different passwords for one name, and then one more every
	// guessEvery.
	maxGuesses = 10
	guessEvery = 5 * time.Second
	// A host may have maxHostGuesses wrong passwords hashed across all names, and then one more
	// every hostGuessEvery.
	maxHostGuesses = 20
	hostGuessEvery = 2 * time.Second
	// maxRemembered is the maximum size of each cache and each map of rate limiters.
	maxRemembered = 1 << 14
)

var (
	errGuessing     = fmt.Errorf("%w: too many wrong passwords for this name have come from this host; try again in %s", ErrTooManyRequests, guessEvery)
	errHostGuessing = fmt.Errorf("%w: too many wrong passwords have come from this host; try again in %s, or use a token", ErrTooManyRequests, hostGuessEvery)
	errLogins       = fmt.Errorf("%w: %d passwords wait to be checked; try again in a moment, or use a token", ErrTooManyRequests, maxPending)
)

// passwords verifies each password with bcrypt once, and caches the result under an HMAC whose key
// never leaves memory. It is safe for concurrent use.
type passwords struct {
	key     []byte
	compare func(hash, password string) bool
	hashing chan struct{}

	mu sync.Mutex // guards the fields below
	// accepted and rejected are separate caches, so that guesses cannot evict valid passwords.
	accepted, rejected, pending map[digest]*outcome
	// guesses holds a limiter for each host and name. Names without a password are in decoyGuesses,
	// so that invented names cannot evict the limiter of a real one.
	guesses, decoyGuesses map[digest]*rate.Limiter
	hostGuesses           map[digest]*rate.Limiter
}

type digest [sha256.Size]byte

// attempt is a password and the hash to verify it against. With a decoy hash it always fails.
type attempt struct {
	Credentials

	hash    string
	isDecoy bool
}

// outcome is the result of one verification. err is valid once done is closed.
type outcome struct {
	done chan struct{}
	err  error
}

func newPasswords() *passwords {
	return &passwords{
		key: []byte(rand.Text()), compare: isPassword, hashing: make(chan struct{}, maxHashing),
		accepted: map[digest]*outcome{}, rejected: map[digest]*outcome{}, pending: map[digest]*outcome{},
		guesses: map[digest]*rate.Limiter{}, decoyGuesses: map[digest]*rate.Limiter{}, hostGuesses: map[digest]*rate.Limiter{},
	}
}

func (p *passwords) check(ctx context.Context, a attempt, now time.Time) error {
	id, limits := p.digest(a.User, a.Password, a.hash), p.guesses
	if a.isDecoy {
		id, limits = p.digest(a.User, a.Password), p.decoyGuesses
	}
	host := networkOf(a.From)
	o, isNew, err := p.find(id, limits, p.digest(host, a.User), now)
	if err != nil {
		return err
	}
	if isNew { // runs to completion regardless of ctx, since others may be waiting
		p.finish(id, o, p.verify(a, p.digest(host), now))
	}
	select {
	case <-o.done:
		return o.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// find returns the cached or pending outcome of an attempt, or a new one that the caller must
// finish.
//
// A client that has guessed too often is refused even the right password; otherwise the cache would
// answer guesses at full speed. Repeating a cached wrong password counts only once, so a program
// with an outdated password locks nobody out.
func (p *passwords) find(id digest, limits map[digest]*rate.Limiter, guesser digest, now time.Time) (o *outcome, isNew bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	guesses := limits[guesser]
	if guesses != nil && guesses.TokensAt(now) < 1 {
		return nil, false, errGuessing
	}
	for _, known := range [...]map[digest]*outcome{p.accepted, p.rejected, p.pending} {
		if o := known[id]; o != nil {
			return o, false, nil
		}
	}
	if guesses == nil {
		guesses = rate.NewLimiter(rate.Every(guessEvery), maxGuesses)
		remember(limits, guesser, guesses)
	}
	guesses.AllowN(now, 1)
	if len(p.pending) == maxPending {
		return nil, false, errLogins
	}
	p.pending[id] = &outcome{done: make(chan struct{})}
	return p.pending[id], true, nil
}

// verify runs bcrypt, unless the host has sent too many wrong passwords. Only new, wrong passwords
// count against the host, because many users may share the address of a proxy.
func (p *passwords) verify(a attempt, host digest, now time.Time) error {
	guesses := p.guessesOf(host)
	if guesses.TokensAt(now) < 1 {
		return errHostGuessing
	}
	p.hashing <- struct{}{}
	defer func() { <-p.hashing }()
	if guesses.TokensAt(now) < 1 { // concurrent attempts have used up the allowance
		return errHostGuessing
	}
	if p.compare(a.hash, a.Password) && !a.isDecoy {
		return nil
	}
	guesses.ReserveN(now, 1)
	return errWrong
}

func (p *passwords) guessesOf(host digest) *rate.Limiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hostGuesses[host] == nil {
		remember(p.hostGuesses, host, rate.NewLimiter(rate.Every(hostGuessEvery), maxHostGuesses))
	}
	return p.hostGuesses[host]
}

// networkOf treats an IPv6 /64 as one host, since a host can choose any address in it.
func networkOf(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil && addr.Unmap().Is6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return host
}

func (p *passwords) finish(id digest, o *outcome, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pending, id)
	switch o.err = err; {
	case err == nil:
		remember(p.accepted, id, o)
	case errors.Is(err, errWrong):
		remember(p.rejected, id, o)
	}
	close(o.done)
}

func (p *passwords) digest(parts ...string) digest {
	message := make([]byte, 0, 256)
	for _, part := range parts {
		message = append(binary.AppendUvarint(message, uint64(len(part))), part...)
	}
	mac := hmac.New(sha256.New, p.key)
	mac.Write(message)
	return digest(mac.Sum(message[:0]))
}

// remember adds an entry to a map, evicting one at random if it is full.
func remember[V any](m map[digest]V, id digest, v V) {
	for other := range m {
		if len(m) < maxRemembered {
			break
		}
		delete(m, other)
	}
	m[id] = v
}
