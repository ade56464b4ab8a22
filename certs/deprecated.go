package certs

import "time"

// Authority is the former name of [CA].
//
// Deprecated: Use CA.
type Authority = CA

// NewAuthority is the former name of [NewCA].
//
// Deprecated: Use NewCA.
func NewAuthority(name string, notAfter time.Time) (*CA, error) { return NewCA(name, notAfter) }

// ReadAuthority is the former name of [ReadCA].
//
// Deprecated: Use ReadCA.
func ReadAuthority(certFile, keyFile string) (*CA, error) { return ReadCA(certFile, keyFile) }
