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
	// maxHashing passwords are hashed at a time, and maxPending wait for that or are hashed.
	maxHashing = 2
	maxPending = 128
	// A host may try maxGuesses different passwords for a name, and then one more each guessEvery.
	maxGuesses = 10
	guessEvery = 5 * time.Second
	// A host may have maxHostGuesses wrong passwords hashed, under whatever names, and then one more each hostGuessEvery.
	maxHostGuesses = 20
	hostGuessEvery = 2 * time.Second
	// maxRemembered bounds each kind of thing that is remembered.
	maxRemembered = 1 << 14
)

var (
	errGuessing     = fmt.Errorf("%w: too many wrong passwords for this name have come from this host; try again in %s", ErrTooManyRequests, guessEvery)
	errHostGuessing = fmt.Errorf("%w: too many wrong passwords have come from this host; try again in %s, or use a token", ErrTooManyRequests, hostGuessEvery)
	errLogins       = fmt.Errorf("%w: %d passwords wait to be checked; try again in a moment, or use a token", ErrTooManyRequests, maxPending)
)

// passwords checks each password slowly once, and remembers the outcome under a fast hash whose key
// never leaves memory. It is safe for concurrent use.
type passwords struct {
	key     []byte
	compare func(hash, password string) bool
	hashing chan struct{}

	mu sync.Mutex // guards what follows
	// accepted and wrong are apart, so that guesses cannot push the right ones out.
	accepted, rejected, pending map[digest]*outcome
	// guesses are by host and name. Those under names without a password are apart, so that invented names
	// cannot push the limit of a real one out.
	guesses, decoyGuesses map[digest]*rate.Limiter
	hostGuesses           map[digest]*rate.Limiter
}

type digest [sha256.Size]byte

// attempt is a password with the hash that it should have. With a decoy it fails in any case.
type attempt struct {
	Credentials

	hash    string
	isDecoy bool
}

// outcome has its err once done is closed.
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
	if isNew { // to its end, whatever ctx says: others may wait for it
		p.finish(id, o, p.verify(a, p.digest(host), now))
	}
	select {
	case <-o.done:
		return o.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// find returns the outcome of an attempt; a new one is the caller's to settle. Who has guessed too often
// is refused the right password too, or the fast hash would answer guesses at full speed. A program that
// repeats an outdated password guesses only once, and so locks nobody out.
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

// verify hashes a password, unless its host has sent too many wrong ones. Right ones are not counted, and
// those that are remembered never get here: many users may share the address of a proxy.
func (p *passwords) verify(a attempt, host digest, now time.Time) error {
	guesses := p.guessesOf(host)
	if guesses.TokensAt(now) < 1 {
		return errHostGuessing
	}
	p.hashing <- struct{}{}
	defer func() { <-p.hashing }()
	if guesses.TokensAt(now) < 1 { // others have used them up meanwhile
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

// remember adds to a map; a full one forgets something at random.
func remember[V any](m map[digest]V, id digest, v V) {
	for other := range m {
		if len(m) < maxRemembered {
			break
		}
		delete(m, other)
	}
	m[id] = v
}
