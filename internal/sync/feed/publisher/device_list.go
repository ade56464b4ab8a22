package publisher

import (
	"github.com/kvnode/kvnode/kv"
)

// Devices describes the devices that follow this core, and those that have left it since the last call. It
// does not set the field Core. A device that connects only to deliver its writes is thus never missed.
func (p *Publisher) Devices() (devices []kv.ReadReplica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if devices, p.departed = p.departed, nil; p.numDevices == 0 {
		return devices
	}
	for _, c := range p.feeds {
		if c.device != nil && len(c.wanted) > 0 {
			devices = append(devices, c.describeDeviceLocked())
		}
	}
	return devices
}

// noteDepartureLocked keeps the last report of a device whose feed ends. One that has not synced may only
// have tried this core.
func (p *Publisher) noteDepartureLocked(c *connection) {
	if len(c.wanted) > 0 && c.progress.report.Pending != nil && len(p.departed) < p.cfg.MaxDevices {
		r := c.describeDeviceLocked()
		r.State = kv.ReadReplicaOffline
		p.departed = append(p.departed, r)
	}
}

// describeDeviceLocked leaves out the changes in the ring buffer, which are mostly of keys that the device
// may not read.
func (c *connection) describeDeviceLocked() kv.ReadReplica {
	p := &c.progress
	r := p.describe(c.client.User)
	r.Device = &kv.DeviceInfo{ID: p.report.DeviceID, LastHeard: p.heardAt, Pending: p.report.Pending}
	return r
}
