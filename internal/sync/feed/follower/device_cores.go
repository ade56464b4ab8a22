package follower

// How a device chooses and keeps its core. It uses only Config.Cores. It prefers a core that reaches a
// majority of its own members, but follows any, because all members may have been replaced while it was
// offline. There are two exceptions, for cores that may have restarted empty. One that has none of its tables
// is believed only if its lineage shows that they were dropped. And a copy of a table on disk, which may be
// the last one, is replaced by another cluster only if that was restored or accepted (device_lineage.go).

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// deviceSilence is how long a device's core may send nothing.
	deviceSilence = time.Minute
	// deviceAnswerTimeout is how long it waits for a first frame, and for any byte after a sync while a
	// caller waits.
	deviceAnswerTimeout = 20 * time.Second
	// timePerSum extends the timeouts of a sync with sums, so that 16 kbit/s are enough.
	timePerSum = 4 * time.Millisecond
	// deviceReadTimeout is the longest that a read waits for a core once the device has its copies.
	deviceReadTimeout = 2 * time.Second
	// failuresPerPreference is how often a core may fail before one that is less preferred gets a turn.
	failuresPerPreference = 3
)

// timing has the intervals that differ between a device and another replica.
type timing struct {
	syncInterval, syncTimeout time.Duration
	// searchTimeout limits a search, and probeTimeout one in which a core has answered.
	searchTimeout, probeTimeout time.Duration
	// searchInterval is the time between searches for a better core.
	searchInterval time.Duration
	// maxDoublings limits the growth of searchDelay.
	maxDoublings int
	// unusualStaleness counts as a problem even without a limit.
	unusualStaleness time.Duration
}

func timingOf(cfg *Config) timing {
	if cfg.Device == nil {
		return timing{
			syncInterval: syncInterval, syncTimeout: syncTimeout, searchTimeout: maxSilence, probeTimeout: probeTimeout,
			searchInterval: searchDelay << maxDoublings, maxDoublings: maxDoublings, unusualStaleness: unusualStaleness,
		}
	}
	t := timing{
		syncInterval: feed.DeviceSyncInterval, syncTimeout: deviceSilence, searchTimeout: deviceAnswerTimeout, probeTimeout: 3 * time.Second,
		searchInterval: time.Minute, maxDoublings: 5, unusualStaleness: 2 * deviceSilence,
	}
	if cfg.MaxStaleness > 0 {
		t.syncInterval = min(t.syncInterval, cfg.MaxStaleness/2)
	}
	return t
}

// isSyncDue reports whether a periodic sync is due. A device that may own rows syncs as often as any replica,
// because the cores delete the rows of a silent owner. It also soon reports the end of a catch-up.
func (m *Machine) isSyncDue(sinceLast time.Duration) bool {
	mayOwnRows := func(t *table) bool { return t.traits.Has(kinds.OwnedKeys) && t.access.Write.All }
	hasCaughtUp := m.device != nil && !m.conn.sent.isCaughtUp && m.conn.isCaughtUp()
	return sinceLast >= m.timing.syncInterval || sinceLast >= syncInterval && (hasCaughtUp || m.state.hasTable(mayOwnRows))
}

// silentError says that a core has sent nothing for a time.
type silentError time.Duration

func (e silentError) Error() string {
	return fmt.Sprintf("it has sent nothing for %s", time.Duration(e))
}

// checkSilence returns an error if the connection has been silent for too long.
func (m *Machine) checkSilence(now time.Duration) error {
	c := m.conn
	limit, from := maxSilence, c.heardAt
	switch isAsked := c.sent.id != c.answered.id; {
	case m.device == nil:
	case c.Feed == "":
		limit = deviceAnswerTimeout
	case isAsked && m.device.numWaiters > 0 && now-from <= deviceSilence:
		limit, from = deviceAnswerTimeout, max(from, c.sent.sentAt+c.sent.extra)
	case isAsked && c.sent.extra > 0:
		limit, from = deviceSilence, max(from, c.sent.sentAt+c.sent.extra)
	default:
		limit = deviceSilence
	}
	if now-from > limit {
		return silentError(limit)
	}
	return nil
}

// AddWaiters counts the callers that wait for a device's core. While there are any, it tries to connect
// about every second.
func (m *Machine) AddWaiters(now time.Duration, n int) {
	if m.device == nil || m.state.isClosed {
		return
	}
	if m.device.numWaiters += n; n > 0 && m.conn == nil {
		m.searchAt = now
		m.tickSearch(now)
	}
}

// isOffline reports whether a device has its copies, and no core from which to expect a prompt answer.
func (m *Machine) isOffline(now time.Duration) bool {
	if m.device == nil || !m.device.saver.stored.hasStarted {
		return false
	}
	c := m.conn
	return c == nil || c.Feed == "" || c.sent.id != c.answered.id && now-max(c.sent.sentAt, c.heardAt) >= deviceReadTimeout
}

// connectDirectly saves a device the round trips of a search, if it has no choice or has only lost its
// link. It reports whether it has taken the search's place.
func (m *Machine) connectDirectly(now time.Duration) bool {
	addr := m.device.retryAddr
	if m.device.retryAddr = ""; len(m.cfg.Cores) == 1 {
		addr = m.cfg.Cores[0]
	}
	if addr != "" && m.conn == nil {
		m.connect(now, addr, addr)
	}
	return addr != ""
}

// noteLoss prepares a device's next attempt, before its connection is closed.
func (m *Machine) noteLoss(cause error) {
	_, isSilent := errors.AsType[silentError](cause)
	_, isRefused := errors.AsType[*feed.RefusalError](cause)
	if c := m.conn; m.state.Core == c.Core && c.minoritySince == never && !isSilent && !isRefused {
		m.device.retryAddr = c.Addr
	}
	if c := m.conn; m.state.Core != c.Core {
		m.noteFailedAttempt(c.Addr, c.openedAt, cause)
	}
}

// chooseForDevice is Machine.choose. Among equals it returns to the last core, which its tokens fit best.
func (m *Machine) chooseForDevice(found []candidate) candidate {
	isLast := func(c candidate) bool { return m.state.Cluster != nil && m.state.Cluster.Self == c.cluster.Self }
	m.random.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return slices.MinFunc(found, func(a, b candidate) int {
		failedA, failedB := m.failures[a.cluster.Self], m.failures[b.cluster.Self]
		return cmp.Or(
			cmp.Compare(failedA/failuresPerPreference, failedB/failuresPerPreference),
			trueFirst(m.isPreferred(a.cluster), m.isPreferred(b.cluster)),
			cmp.Compare(failedA, failedB),
			trueFirst(isLast(a), isLast(b)),
		)
	})
}

// isPreferred is Machine.isMajority for a device.
func (m *Machine) isPreferred(c *feed.Cluster) bool {
	isTrusted := !m.isForeign(c) && (!m.device.ignored[c.Self] || m.mayRemoveAll(c))
	return c.IsMajority() && isTrusted
}

// mayRemoveAll reports whether a core is believed if it has none of the device's tables. It must have a
// majority, in the cluster of the copy or in one that has been restored or accepted since.
func (m *Machine) mayRemoveAll(c *feed.Cluster) bool {
	known := m.state.Cluster
	if known == nil {
		return true
	}
	return c.Name == known.Name && c.IsMajority() && hasAllTablesOf(c.Lineage, known.Lineage)
}

// checkDeviceCore returns an error if a device must ignore the core that has sent a frame.
func (m *Machine) checkDeviceCore(f *feed.Frame) error {
	m.conn.name = m.conn.cluster.Self
	err := cmp.Or(m.checkHiddenCopy(f), m.checkOwnCopy(f))
	if err != nil {
		m.device.ignored[m.conn.name] = true
	}
	return err
}

// checkOwnCopy returns an error if the core must not replace the copy. A core announces all its tables in one frame,
// except for strong ones that it cannot serve yet.
func (m *Machine) checkOwnCopy(f *feed.Frame) error {
	c := m.conn
	if c.isFollowed || !m.state.hasTable((*table).hasCopy) {
		return nil
	}
	has := func(kind feed.Kind) bool {
		return slices.ContainsFunc(f.Sections, func(s feed.Section) bool { return s.Kind == kind && m.state.tables[s.Table].hasCopy() })
	}
	switch known := m.state.Cluster; {
	case known != nil && known.Name != c.cluster.Name:
		return otherDeviceClusterError(c.cluster, known)
	case !c.hasOurTables && m.isForeign(c.cluster):
		return errForeignCluster
	case !m.isForeign(c.cluster) && m.lacksRestoredTable(c.cluster, f):
		return errPartlyRestored
	case c.hasOurTables:
	case has(feed.Begin):
		c.hasOurTables = true
		delete(m.device.ignored, c.name)
	case has(feed.Absent) && !m.mayRemoveAll(c.cluster):
		return reword.As("it has none of the device's tables, and may have restarted empty: "+
			"the device keeps its copy until a node has one of them; restore a backup there, or create the tables", ErrMisconfigured)
	}
	return nil
}

func otherDeviceClusterError(theirs, ours *feed.Cluster) error {
	return reword.As(otherClusterError(theirs, ours).Error()+
		"; to move the device to that cluster with its pending writes, stop it and delete the folder copy in its data directory", ErrMisconfigured)
}
