// Package access implements authentication and authorization, independently of any protocol.
//
// Users are defined in a YAML [File]. It holds hashes of their passwords and tokens and, for each
// [Role], glob patterns of the tables on which the user has it. A [Guard] loads the file and can
// reload it while the node runs.
//
// A server passes a client's [Credentials] to [Guard.Login] and gets a [Session]. Before each
// operation it calls [Session.Check] with the [Right] that the operation needs. A session always
// answers from the current file, so a reload takes effect at once. Operations that last, such as
// watches, use [Session.OnLoss] to be told when their right is revoked.
//
// The roles read and write can also be granted on the keys that begin with a prefix. That is not a
// right on the table: only [OnKeys], [OnPrefix] and [Session.Keys] take it into account, so an operation that knows
// nothing of prefixes is refused.
//
// The file may also name identity providers. Whoever has a token of such an [Issuer] is an end user, whose
// prefixes come from the token's claims (enduser.go). End users are strangers, so they have only the rights
// that are marked with [Right.WithEndUsers], and a server must enforce their [Limits].
//
// Passwords are verified with bcrypt, which is slow by design. The results are cached so that a
// password can be sent with every request, and failed attempts are rate-limited (passwords.go).
// Tokens are random, so a SHA-256 is enough for them.
package access
