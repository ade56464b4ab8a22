package catalogue

// ChecksWrites reports whether the handler's module exports check_write. A node that lacks the module's bytes can
// then postpone the writes that it would check, and no others.
func (h Handler) ChecksWrites() bool { return h.checksWrites }

// WithCheck returns the record of a module that exports check_write.
func (p Plugin) WithCheck() Plugin {
	p.checksWrites = true
	return p
}
