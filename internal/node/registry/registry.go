// Package registry lets every core know the read replicas of all cores, and spreads the replicas
// evenly.
//
// A core that has replicas broadcasts a report of them once a second, on a port of the bus, and one
// empty report when the last has left. A cluster without replicas therefore sends nothing. Reports are
// not acknowledged: the next one replaces a lost one, and one that is not replaced expires.
//
// After each report a core decides whether to ask one of its replicas to move (balance.go). The
// request names no destination. The replica probes the cores itself, since only it knows which it can
// reach, and stays unless one is better. So cores need not agree, and a stale report costs only a few
// probes.
//
// Devices are many, are rarely heard, and stay listed while they are offline. So they are in no report,
// and are not balanced. Instead every core keeps a list of all devices (devices.go). A core that was the
// last to hear any broadcasts an update once a second, with only those that it has heard or that have
// changed since the previous one. Updates are numbered. A core that has missed one, or has just started,
// asks all cores to send everything again. If a core's updates stop, its devices count as offline.
package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// PortName is the port of the bus that carries reports. A report is reportVersion, followed by a
	// list of kv.ReadReplica in JSON.
	PortName      = "replicas"
	reportVersion = 1
	// updateVersion is followed by an update in JSON, and resendVersion by null. Nodes that do not know
	// devices ignore both.
	updateVersion, resendVersion = 2, 3
	// maxReportBytes bounds what is kept for each member. It fits a core's 1,024 feeds.
	maxReportBytes = 8 << 20

	reportInterval = time.Second
	reportLifetime = 3 * reportInterval
	// firstReportWait is how long a port must be open before it has a report from every core.
	firstReportWait = reportInterval * 3 / 2
)

// Port is a port of the bus.
type Port interface {
	Listen(receive func(from string, lane int, payload []byte))
	Broadcast(lane int, payload []byte) error
}

// Publisher serves the replicas of this core.
type Publisher interface {
	// Replicas leaves out devices. Devices describes those that are connected, and those that have left
	// since the last call.
	Replicas() []kv.ReadReplica
	Devices() []kv.ReadReplica
	AskToMove()
}

// Config configures a Registry. All fields but ForgetAfter are required.
type Config struct {
	// Core is this node's name.
	Core      string
	Publisher Publisher
	// Members lists the known members, including this one.
	Members func() []kv.Member
	// OpenPort opens the port PortName.
	OpenPort func() (Port, error)
	// ForgetAfter is how long an offline device stays listed. Zero means while there is room.
	ForgetAfter time.Duration
}

// Registry knows the replicas of a cluster during one incarnation of a core. It is safe for concurrent
// use.
type Registry struct {
	cfg Config

	portMu sync.Mutex // guards port and heardAllAt
	port   Port
	// heardAllAt is when every core will have reported since the port was opened.
	heardAllAt time.Time

	mu      sync.Mutex        // guards reports and devices
	reports map[string]report // by the sender's incarnation
	devices deviceList
}

type report struct {
	replicas   []kv.ReadReplica
	receivedAt time.Time
}

// New returns a registry. Unless Listen is called, it opens its port only when a replica connects or
// the list is needed.
func New(cfg Config) *Registry {
	return &Registry{cfg: cfg, reports: map[string]report{}, devices: newDeviceList(cmp.Or(cfg.ForgetAfter, kv.Forever))}
}

// Listen opens the port now.
func (r *Registry) Listen() error {
	_, _, err := r.openPort(0)
	return err
}

// Run reports and balances this core's replicas until done is closed.
func (r *Registry) Run(done <-chan struct{}) {
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	for hadReplicas := false; ; {
		select {
		case <-ticker.C:
		case <-done:
			return
		}
		r.updateDevices()
		own, others := r.own(), r.currentReports()
		if len(own) > 0 || hadReplicas {
			r.broadcast(reportVersion, own)
		}
		if hadReplicas = len(own) > 0; hadReplicas && hasTooMany(len(own), countsOf(r.cfg.Members(), others)) {
			r.cfg.Publisher.AskToMove()
		}
	}
}

// Replicas lists the replicas and devices that the cores have heard. If the port has only just been opened on demand, it first
// waits for the other cores' reports.
func (r *Registry) Replicas(ctx context.Context) ([]kv.ReadReplica, error) {
	_, heardAllAt, err := r.openPort(firstReportWait)
	if err != nil {
		return nil, err
	}
	if left := time.Until(heardAllAt); left > 0 {
		r.broadcast(resendVersion, nil)
		if !wait.Sleep(ctx, left) {
			return nil, ctx.Err()
		}
	}
	all := append(r.own(), r.Devices()...)
	for _, report := range r.currentReports() {
		for _, replica := range report.replicas {
			replica.Silence += time.Since(report.receivedAt)
			replica.Tables = slices.Clone(replica.Tables)
			all = append(all, replica)
		}
	}
	return sortedOnce(all), nil
}

// Devices lists only the devices, in no particular order, and never waits.
func (r *Registry) Devices() []kv.ReadReplica {
	r.noteOwnDevices()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.devices.all(time.Now())
}

func (r *Registry) noteOwnDevices() {
	own := r.cfg.Publisher.Devices()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range own {
		d.Core = r.cfg.Core
		r.devices.noteOwn(d)
	}
}

// updateDevices sends this core's update, and asks for those that it has missed.
func (r *Registry) updateDevices() {
	r.noteOwnDevices()
	r.mu.Lock()
	r.devices.prune(time.Now())
	u, hasDevices := r.devices.nextUpdate(time.Now())
	hasGap := r.devices.hasGap
	r.devices.hasGap = false
	r.mu.Unlock()
	if hasDevices {
		r.broadcast(updateVersion, u)
	}
	if hasGap {
		r.broadcast(resendVersion, nil)
	}
}

// sortedOnce sorts replicas by name. One that has moved may still be reported by its previous core,
// and is listed only at the core that has heard from it last.
func sortedOnce(all []kv.ReadReplica) []kv.ReadReplica {
	compare := func(a, b kv.ReadReplica) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Started.Compare(b.Started), cmp.Compare(a.User, b.User))
	}
	slices.SortFunc(all, func(a, b kv.ReadReplica) int { return cmp.Or(compare(a, b), cmp.Compare(a.Silence, b.Silence)) })
	return slices.CompactFunc(all, func(a, b kv.ReadReplica) bool { return compare(a, b) == 0 })
}

// openPort opens the port unless it is open. Lists then wait for the given time.
func (r *Registry) openPort(wait time.Duration) (_ Port, heardAllAt time.Time, _ error) {
	r.portMu.Lock()
	defer r.portMu.Unlock()
	if r.port == nil {
		port, err := r.cfg.OpenPort()
		if err != nil {
			return nil, heardAllAt, fmt.Errorf("%w: it cannot exchange lists of read replicas with the other nodes: %w", kv.ErrNotReady, err)
		}
		port.Listen(r.receive)
		r.port, r.heardAllAt = port, time.Now().Add(wait)
	}
	return r.port, r.heardAllAt, nil
}

func (r *Registry) own() []kv.ReadReplica {
	replicas := r.cfg.Publisher.Replicas()
	for i := range replicas {
		replicas[i].Core = r.cfg.Core
	}
	return replicas
}

// broadcast ignores errors, because it is repeated, and Replicas returns that of the port.
func (r *Registry) broadcast(version byte, body any) {
	port, _, err := r.openPort(firstReportWait)
	if err != nil {
		return
	}
	if encoded, err := json.Marshal(body); err == nil {
		_ = port.Broadcast(bus.LaneBulk, append([]byte{version}, encoded...))
	}
}

func (r *Registry) receive(from string, _ int, payload []byte) {
	if len(payload) == 0 || len(payload) > maxReportBytes {
		return
	}
	var u update
	received, version := report{receivedAt: time.Now()}, payload[0]
	if version == reportVersion && json.Unmarshal(payload[1:], &received.replicas) != nil || version == updateVersion && json.Unmarshal(payload[1:], &u) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch version {
	case reportVersion:
		r.reports[from] = received
	case updateVersion:
		r.devices.receive(from, u, received.receivedAt)
	case resendVersion:
		r.devices.resendAll()
	}
}

// currentReports drops the expired reports, and returns the others.
func (r *Registry) currentReports() map[string]report {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.reports, func(_ string, old report) bool { return time.Since(old.receivedAt) > reportLifetime })
	return maps.Clone(r.reports)
}
