// Package gateway sits between the network protocols and a [Store], which is a node or a read replica.
// It holds everything that a protocol server needs apart from its wire format, so that each protocol
// enforces the same rules without implementing them again.
//
// A [Gateway] wraps one store and adds three things:
//
//   - Authorization. [Gateway.As] returns a [View], the store as one user sees it. Each [Verb]
//     requires a right (verb.go), which the view checks before it calls the store (view.go). Results
//     that span tables are filtered down to the tables that the user may read (view_filter.go).
//     A few verbs also accept rights on key prefixes (view_prefix.go), and only a few are open to
//     end users, whom the view also keeps within their limits (view_limits.go, view_quota.go).
//   - Admission control: limits on concurrent requests and streams, and on the memory that request
//     bodies and streamed responses hold (admission.go). Connections, requests and the values that
//     responses refer to also count towards the node's memory limit (connections.go, reservation.go,
//     pin.go).
//   - Sessions, which keep an interactive transaction open across requests (session.go).
//
// A protocol server handles a request in these steps:
//
//  1. Authenticate the client with package access.
//  2. Check [Verb.Right], or [Verb.LeastRight] if the protocol supports rights on key prefixes. The
//     view will check again, but the server must refuse before it reads a body or forwards the
//     request to a peer.
//  3. For a request that can last, such as a watch, register the same right with
//     access.Session.OnLoss and cancel the request when the right is revoked. The view checks
//     rights only when an operation starts.
//  4. Call [View.CountRequest], and take a slot from [Admission]. If the protocol admits end users, also
//     call [View.Begin], and enforce [View.MaxBodyBytes].
//  5. Call the view, and translate its result.
//
// Invariants:
//
//   - The store is reachable only through a View, apart from its readiness. View does not embed the
//     store, so a method added to Store is unreachable until it has a check here.
//   - An object that the user may not see gives the same error as one that does not exist.
package gateway
