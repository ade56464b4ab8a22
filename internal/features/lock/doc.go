// Package lock implements [kv.Locker] on the client's side, for embedded nodes and for the HTTP
// client. It uses only transactions, expiry and watches, so nodes know nothing of locks.
//
// A lock is one key of a strong table, with a time to live. Its value is a record with a random ID,
// the holder's name and the fencing token.
//
// # Acquiring
//
// A contender first writes a claim, which is a record without a token, if the key is absent. The
// version of that write is its token: versions only grow, and a later holder can claim the key only
// after this record is gone. The contender then adds the token to the record, on condition that the
// key still has that version. From then on the value is constant. A claim has a short time to live,
// so one that is applied after its contender has given up delays the others only briefly.
//
// Waiters watch the key. When it is deleted, each waits for a random time before it claims, and
// does not claim at all if it sees another's claim first. That time grows with each lost race, so
// the number of requests for one handover stays far below the number of waiters.
//
// # Holding
//
// The holder renews the lock by writing the same value again, and releases it by deleting the key,
// both on condition that the key has that value. The cluster's time never runs faster than a
// monotonic clock (see internal/strong/shard/time.go), so the key outlives the sending of a successful
// renewal by its time to live. The holder gives up a fifth of that time earlier, on a timer that
// does not depend on any response.
//
// # Unknown outcomes
//
// Every write is conditional, and a contender recognizes its own record by the ID. Each can
// therefore be repeated, or be applied late, without harm. That makes idempotency keys unnecessary,
// which would store a receipt for an hour for each renewal.
package lock
