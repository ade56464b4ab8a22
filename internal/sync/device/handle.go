package device

// Option lets a public configuration carry a Config within this module, without exporting a name. The
// configuration embeds an Option under an unexported alias, and other packages call [Attach].
type Option struct{ config *Config }

// Attach makes the replica that is opened with a configuration a device.
func Attach(to interface{ option() *Option }, cfg Config) { to.option().config = &cfg }

// ConfigOf returns what was attached to a configuration, or nil.
func ConfigOf(from interface{ option() *Option }) *Config { return from.option().config }

func (o *Option) option() *Option { return o }

// Handle lets a public type share its Device in the same way. Other packages call [Of].
type Handle struct{ of *Device }

// Handle returns a handle of the device, which may be nil.
func (d *Device) Handle() Handle { return Handle{d} }

// Of returns the device of a value that embeds a Handle, or nil if that is an ordinary replica.
func Of(owner interface{ handle() Handle }) *Device { return owner.handle().of }

func (h Handle) handle() Handle { return h }
