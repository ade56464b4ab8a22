package device

// ID returns the ID with which the device pushes, in hexadecimal. It is empty before the first write.
func (d *Device) ID() string { return d.state.Load().id }
