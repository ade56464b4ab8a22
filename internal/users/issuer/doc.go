// Package issuer verifies the signed tokens (JWT, RFC 7519) of identity providers, and turns their claims
// into key prefixes. Package access uses it to log end users in; nothing here knows about rights.
//
// A login has three steps:
//
//  1. [ParseToken] decodes a token without trusting it, so that its claim "iss" can select the issuer.
//  2. That issuer's [Source] verifies the signature with its [KeySet]. The token only hints at the key:
//     the key decides the algorithm, and a key or URL inside the token is never used (RFC 8725, section 3).
//     [Token.CheckTime] and [Token.CheckAudience] then check the registered claims, and each [Requirement] one more.
//  3. Each [Template] of the issuer is expanded with the claims.
//
// The templates keep users apart. A claim is percent-encoded, and is followed by a character that the
// encoding never produces, so the prefixes of two different claims never contain each other. [Template.Check]
// refuses pairs of templates in which a claim could spell another template's text.
//
// go-jose parses tokens and key sets. This package fills three gaps: the library requires no claim, accepts any
// algorithm that fits a key, and rejects a whole key set if one key is unknown.
package issuer
