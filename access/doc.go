// Package access says who may do what. It knows no protocol: a server hands the [Credentials] of a
// client to [Guard.Login], and asks the [Session] one question, [Session.Check].
//
// Users stand in a [File] of YAML, with hashes of their passwords and tokens, and with the patterns of
// the tables on which they have each [Role].
package access
