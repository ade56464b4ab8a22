// Package private gives a public type methods that only this module can call, so that no release has to keep them.
//
// The methods belong to an unexported wrapper, which the public type names in an embedded field of size zero:
//
//	type privateGuard struct{ Owner *Guard }
//	type guardMethods = private.Methods[privateGuard] // the alias keeps the field unexported
//	type Guard struct{ guardMethods }
//
// Other packages then call private.Of(guard).Spaces().
package private

// Methods marks the type that embeds it as the owner of the wrapper W.
type Methods[W any] struct{}

// wrapper is never called. It lets the compiler infer W in Of.
func (Methods[W]) wrapper(W) {} //nolint:unused,nolintlint // the constraint of Of needs it

// Of returns the private methods of a value, which may be a nil pointer.
func Of[O interface{ wrapper(W) }, W ~struct{ Owner O }](owner O) W { return W{Owner: owner} }
