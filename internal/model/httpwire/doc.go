// Package httpwire has what the Go client (package rest) and the HTTP server share: the paths, headers and limits of
// the protocol, and its JSON bodies with their conversions from and to the types of package kv.
//
// # Bytes
//
// Keys and values are arbitrary bytes, and travel in one of two ways:
//
//   - Raw: the body of a GET or PUT of one key is the value itself. The key is percent-encoded
//     once, in the path (/v1/tables/t/keys/a%2Fb) or, if a proxy or browser might rewrite it there,
//     in the query (/v1/tables/t/keys?key=..). The server never cleans what follows "/keys/", so
//     "a//b" and "a/../b" are ordinary keys.
//   - JSON: a byte string x is the field "x" if it is valid UTF-8, and otherwise "x_base64" (RFC
//     4648, padded). A response has exactly one of the two, or neither if there is no value. A
//     request may use either. Text that decoding would alter, such as invalid UTF-8 or a lone
//     surrogate, is refused.
//
// # Versions
//
// The context of a read (kv.Entry.Context) travels in the header Kvnode-Context, and its kv.Tag is
// the ETag. A write with If-Match is kv.IfUnchanged, and one with Kvnode-Context is kv.WithContext.
// The ETag of a key with siblings has the form "tag~view", because a different handler may resolve
// the same versions to a different value.
package httpwire
