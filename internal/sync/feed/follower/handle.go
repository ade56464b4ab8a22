package follower

// Handle lets a public type share its Follower within this module, without exporting a name. The type
// embeds a Handle under an unexported alias, and other packages call [Of].
type Handle struct{ of *Follower }

// Handle returns a handle of the follower.
func (f *Follower) Handle() Handle { return Handle{f} }

// Of returns the follower of a value that embeds a Handle.
func Of(owner interface{ handle() Handle }) *Follower { return owner.handle().of }

func (h Handle) handle() Handle { return h }
