package access

import "github.com/kvnode/kvnode/internal/base/private"

// These types have the methods that only this module calls; see package private.
type (
	privateGuard   struct{ Owner *Guard }
	privateIssuer  struct{ Owner *Issuer }
	privateRight   struct{ Owner Right }
	privateSession struct{ Owner Session }

	guardMethods   = private.Methods[privateGuard]
	issuerMethods  = private.Methods[privateIssuer]
	rightMethods   = private.Methods[privateRight]
	sessionMethods = private.Methods[privateSession]
)

// Only other packages use these fields, through private.Of, which the linter cannot see.
var (
	_ = Guard{}.guardMethods
	_ = Issuer{}.issuerMethods
	_ = Right{}.rightMethods
	_ = Session{}.sessionMethods
)
