package push

import "strings"

// The contexts that a device gives its clients have one of two forms, and none that a core issues has either.
const (
	// CopySuffix follows the context of an entry of the copy. It invalidates the signature, but keeps the ETag. It
	// is eight characters of base64 and ends in zero bits, so it survives when a context is decoded, narrowed and
	// encoded again.
	CopySuffix = "-deviceA"
	// PendingPrefix starts the context of a pending write, or of a key that the copy lacks.
	PendingPrefix = "pending."
)

// IsDeviceContext reports whether a device has issued a context.
func IsDeviceContext(context string) bool {
	return strings.HasSuffix(context, CopySuffix) || strings.HasPrefix(context, PendingPrefix)
}
