package userlimit

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	day = 24 * time.Hour
	// A user can save up the rate of requests for requestBurst, and the share of processor time for cpuBurst. At 10 %,
	// that is three seconds, which a device's first copy may need.
	requestBurst, cpuBurst = 5 * time.Second, 30 * time.Second
	// maxBodies is how many of the largest bodies a user's requests may hold at once. One alone is always admitted.
	maxBodies      = 4
	smallBodyBytes = 16 << 10
	// While the users together exceed Users.Shared, each may send one body above largeBodyBytes at a time, and
	// fairBytesPerSecond of those, which can be saved up for requestBurst.
	largeBodyBytes, fairBytesPerSecond = 64 << 10, 512 << 10
	// fairRequests is the same for the requests and streams in progress.
	fairRequests = 16
	// maxRecentDevices bounds the devices that are remembered as having been counted.
	maxRecentDevices = 4
)

// ThrottledError refuses a request for now. It wraps access.ErrTooManyRequests.
type ThrottledError struct {
	// Wait is when to try again.
	Wait time.Duration
	text string
}

func (e *ThrottledError) Error() string { return access.ErrTooManyRequests.Error() + ": " + e.text }
func (e *ThrottledError) Unwrap() error { return access.ErrTooManyRequests }

func throttle(wait time.Duration, format string, args ...any) error {
	wait = (wait + time.Second - 1).Truncate(time.Second)
	return &ThrottledError{Wait: wait, text: fmt.Sprintf(format, args...) + "; try again in " + wait.String()}
}

// User names a user, and has the limits that apply now.
type User struct {
	Name   string
	Limits access.Limits
	// IsNew says that the user also counts towards the share of new accounts.
	IsNew bool
}

// MaxBodyBytes limits the body of a request, unless it is streamed to a content table. It has room for a value
// and a base that merges have made larger than any one value.
func (u User) MaxBodyBytes() int64 { return 4*int64(u.Limits.ValueBytes) + 64<<10 }

// Users keeps account of requests, processor time and devices. The zero Users is ready, and safe for concurrent use.
type Users struct {
	table[*usage]

	// Shared, if set, returns what all users may have in progress before each is held to a fair share.
	Shared func() (numRequests, bodyBytes int64)
	// SharedStreams, if set, returns how many streams all new accounts may have open.
	SharedStreams func() int64

	// The fields below are guarded by mu.
	established, newAccounts load
	newAccountsCPU           bucket
}

// load is what a group of users has in progress.
type load struct{ numRequests, numStreams, bodyBytes int64 }

func (l *load) add(isStream bool, number, bodyBytes int64) {
	l.bodyBytes += bodyBytes
	if isStream {
		l.numStreams += number
	} else {
		l.numRequests += number
	}
}

type usage struct {
	requests, cpu, largeBodies bucket
	numRequests, numStreams    uint32        // that are in progress
	memory                     memlimit.User // Held is the sum of their bodies
	// numDevices counts the new devices of the day that ends at devicesEnd.
	numDevices    uint32
	devicesEnd    time.Time
	recentDevices [][16]byte
}

func newUsage() *usage { return &usage{} }

func (u *usage) isInUse() bool { return u.numRequests+u.numStreams > 0 }

func (u *usage) isStale(now time.Time) bool {
	return u.requests.isFull(now) && u.cpu.isFull(now) && !now.Before(u.devicesEnd)
}

// Count admits a request, unless the user has used up the rate.
func (us *Users) Count(user User) error {
	us.mu.Lock()
	defer us.mu.Unlock()
	u, now := us.findLocked(user.Name, newUsage), time.Now()
	if wait := u.requests.wait(now, requestBurst); wait > 0 {
		return throttle(wait, "a user may send %d requests a second (requests_per_second), and each key of a batch counts as one", user.Limits.RequestsPerSecond)
	}
	u.requests.take(now, time.Second/time.Duration(user.Limits.RequestsPerSecond))
	return nil
}

// CountMore charges further requests to one that Count has admitted, as for the keys of a batch.
func (us *Users) CountMore(user User, n int) {
	us.mu.Lock()
	defer us.mu.Unlock()
	us.findLocked(user.Name, newUsage).requests.take(time.Now(), time.Duration(n)*time.Second/time.Duration(user.Limits.RequestsPerSecond))
}

// Ticket is a request in progress. The zero Ticket holds nothing.
type Ticket struct {
	users    *Users
	usage    *usage
	group    *load
	isStream bool
	// bodyBytes is this request's part of the maxBytes that the user's requests may hold.
	bodyBytes, maxBytes int64
}

// Begin admits a request or stream with a body of the given size, until Ticket.End.
func (us *Users) Begin(user User, isStream bool, bodyBytes int64) (Ticket, error) {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.findLocked(user.Name, newUsage)
	switch {
	case isStream && u.numStreams >= user.Limits.Streams:
		return Ticket{}, throttle(time.Second, "a user may have %d watches, scans and feeds open (streams), so close one", user.Limits.Streams)
	case !isStream && u.numRequests >= max(user.Limits.RequestsPerSecond, user.Limits.Streams):
		return Ticket{}, throttle(time.Second, "%d requests of this user are in progress (requests_per_second)", u.numRequests)
	}
	maxBytes := maxBodies * user.MaxBodyBytes()
	if err := checkBodies(maxBytes, u.memory.Held.Load(), bodyBytes, !isStream && u.numRequests == 0); err != nil {
		return Ticket{}, err
	}
	group := &us.established
	if user.IsNew {
		group = &us.newAccounts
		if err := us.checkNewAccountsLocked(isStream, bodyBytes); err != nil {
			return Ticket{}, err
		}
	}
	if err := us.takeFairShareLocked(u, us.competingLoadLocked(user), bodyBytes); err != nil {
		return Ticket{}, err
	}
	group.add(isStream, 1, bodyBytes)
	if isStream {
		u.numStreams++
	} else {
		u.numRequests++
	}
	u.memory.Held.Add(bodyBytes)
	return Ticket{users: us, usage: u, group: group, isStream: isStream, bodyBytes: bodyBytes, maxBytes: maxBytes}, nil
}

// competingLoadLocked returns the load that decides whether the node is busy for a user. For an established user it leaves
// out new accounts, which have a limit of their own. Otherwise 200 of those could hold everyone to a fair share all the time.
func (us *Users) competingLoadLocked(user User) load {
	l := us.established
	if user.IsNew {
		l.numRequests += us.newAccounts.numRequests
		l.numStreams += us.newAccounts.numStreams
		l.bodyBytes += us.newAccounts.bodyBytes
	}
	return l
}

// takeFairShareLocked keeps a few users from taking what all need. At their own limits, two would hold a small node's
// memory for requests, and eight its connections.
func (us *Users) takeFairShareLocked(u *usage, competing load, bodyBytes int64) error {
	if us.Shared == nil {
		return nil
	}
	sharedRequests, sharedBytes := us.Shared()
	if competing.numRequests+competing.numStreams >= sharedRequests && u.numRequests+u.numStreams >= fairRequests {
		return throttle(time.Second, "the node is busy, and this user's requests in progress have had their share: send fewer at a time")
	}
	if bodyBytes <= largeBodyBytes || competing.bodyBytes <= sharedBytes {
		return nil
	}
	now := time.Now()
	isSending := u.numRequests > 0 && u.memory.Held.Load() > largeBodyBytes
	if wait := u.largeBodies.wait(now, requestBurst); wait > 0 || isSending {
		return throttle(max(wait, time.Second), "the node is busy, and this user's requests in progress have had their share: send one large value at a time")
	}
	u.largeBodies.take(now, time.Duration(bodyBytes)*time.Second/fairBytesPerSecond)
	return nil
}

// Memory returns the user as the queue for memory knows it. The ticket must not be zero.
func (t *Ticket) Memory() *memlimit.User { return &t.usage.memory }

// Cover raises the size of the request's body to what it has turned out to need, as for patches that are expanded.
func (t *Ticket) Cover(bodyBytes int64) error {
	if t.users == nil || bodyBytes <= t.bodyBytes {
		return nil
	}
	t.users.mu.Lock()
	defer t.users.mu.Unlock()
	others := t.usage.memory.Held.Load() - t.bodyBytes
	if err := checkBodies(t.maxBytes, others, bodyBytes, !t.isStream && t.usage.numRequests == 1); err != nil {
		return err
	}
	t.group.bodyBytes += bodyBytes - t.bodyBytes
	t.usage.memory.Held.Store(others + bodyBytes)
	t.bodyBytes = bodyBytes
	return nil
}

func checkBodies(maxBytes, others, own int64, isOnlyRequest bool) error {
	if others == 0 || isOnlyRequest {
		// A device's feed stays open. A push that waited for it to end would never learn that its value is too large.
		return nil
	}
	// Small requests always pass, so that a large one does not stop the user's others.
	if own > smallBodyBytes && others+own > maxBytes {
		return throttle(time.Second, "this user's requests in progress have %d bytes, as much as value_bytes allows", others)
	}
	return nil
}

// End ends the request. Call it exactly once.
func (t *Ticket) End() {
	if t.users == nil {
		return
	}
	t.users.mu.Lock()
	defer t.users.mu.Unlock()
	t.usage.memory.Held.Add(-t.bodyBytes)
	t.group.add(t.isStream, -1, -t.bodyBytes)
	if t.isStream {
		t.usage.numStreams--
	} else {
		t.usage.numRequests--
	}
}

// CheckCPU returns an error while the user has used up the share of processor time.
func (us *Users) CheckCPU(user User) error {
	us.mu.Lock()
	defer us.mu.Unlock()
	if user.IsNew {
		if wait := us.newAccountsCPU.wait(time.Now(), newCPUBurst); wait > 0 {
			return throttleNew(wait)
		}
	}
	if u := us.entries[user.Name]; u != nil {
		if wait := u.cpu.wait(time.Now(), cpuBurst); wait > 0 {
			return throttle(wait, "a user's scans and merges may take %d %% of a processor (cpu_percent)", user.Limits.CPUPercent)
		}
	}
	return nil
}

// ChargeCPU charges processor time that has been spent.
func (us *Users) ChargeCPU(user User, d time.Duration) {
	us.mu.Lock()
	defer us.mu.Unlock()
	if user.IsNew {
		us.chargeNewAccountsLocked(d)
	}
	us.findLocked(user.Name, newUsage).cpu.take(time.Now(), d*100/time.Duration(user.Limits.CPUPercent))
}

// CountDevice admits a device that the cluster does not know. It stays unknown while its writes are refused, so
// the latest few count only once.
func (us *Users) CountDevice(user User, id [16]byte) error {
	us.mu.Lock()
	defer us.mu.Unlock()
	u, now := us.findLocked(user.Name, newUsage), time.Now()
	if !now.Before(u.devicesEnd) {
		u.numDevices, u.devicesEnd, u.recentDevices = 0, now.Add(day), nil
	}
	switch {
	case slices.Contains(u.recentDevices, id):
		return nil
	case u.numDevices >= user.Limits.NewDevicesPerDay:
		// The wait is short, so that the device delivers soon after an operator has raised the limit.
		return &ThrottledError{Wait: time.Minute, text: fmt.Sprintf("a user may write from %d new devices a day (new_devices_per_day): wait until %s, or raise the limit",
			user.Limits.NewDevicesPerDay, u.devicesEnd.UTC().Format(time.RFC3339))}
	}
	u.numDevices++
	u.recentDevices = append([][16]byte{id}, u.recentDevices[:min(len(u.recentDevices), maxRecentDevices-1)]...)
	return nil
}
