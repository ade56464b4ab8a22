package follower

// Being offline is normal for a device, but being refused is not. It counts as refused once its last attempt
// at each address has failed, and one of them for a cause that needs a person.

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// failedAttempt is a device's last attempt to follow the core at an address.
type failedAttempt struct {
	startedAt time.Duration
	// refusal is nil unless the cause needs a person.
	refusal error
}

func needsOperator(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	causes := []error{ErrMisconfigured, access.ErrForbidden, kv.ErrUnsupported}
	return isUntrusted || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (m *Machine) noteFailedAttempt(addr string, startedAt time.Duration, cause error) {
	attempt := failedAttempt{startedAt: startedAt}
	if needsOperator(cause) {
		attempt.refusal = fmt.Errorf("node %s: %w", addr, cause)
	}
	m.device.attempts[addr] = attempt
	m.assessAttempts()
}

// noteProbes records the failures of a search. A core that has answered is yet to be tried, unless it has
// refused the device before.
func (m *Machine) noteProbes(s *search) {
	for addr, err := range s.results {
		switch {
		case !slices.ContainsFunc(s.found, func(c candidate) bool { return c.addr == addr }):
			m.noteFailedAttempt(addr, s.startedAt, err)
		case m.device.attempts[addr].refusal == nil:
			delete(m.device.attempts, addr)
		}
	}
	m.assessAttempts()
}

func (m *Machine) assessAttempts() {
	all := failedAttempt{startedAt: kv.Forever}
	for _, addr := range m.cfg.Cores {
		attempt, hasFailed := m.device.attempts[addr]
		if !hasFailed {
			all = failedAttempt{}
			break
		}
		all = failedAttempt{startedAt: min(all.startedAt, attempt.startedAt), refusal: cmp.Or(all.refusal, attempt.refusal)}
	}
	m.isChanged = m.isChanged || all.refusal != nil || m.state.attempts.refusal != nil
	m.state.attempts = all
}

// Refusal returns why a device will have no core until a person acts, or nil.
func (s *Snapshot) Refusal() error { return s.attempts.refusal }

// AwaitRefusal returns the [Snapshot.Refusal] of attempts that have all begun since a time on the follower's
// clock. It returns nil if ctx is done first.
func (f *Follower) AwaitRefusal(ctx context.Context, since time.Duration) (refusal error) {
	_ = f.await(ctx, func(s *Snapshot) (bool, error) { // a closed follower has no refusal
		if s.attempts.startedAt >= since {
			refusal = s.attempts.refusal
		}
		return refusal == nil, nil
	})
	return refusal
}
