// Package conformance runs every verb against every kind of table, through the library, the HTTP
// client and the command line. It has no code besides its tests.
//
// Each verb must either work, which is checked by its result and by the table's contents afterwards, or
// fail with the error "unsupported" and leave the table unchanged. All three interfaces must agree. The
// outcomes are published in docs/generated/verbs.md, and the test fails if they differ from that page. After an
// intended change, run:
//
//	go test ./internal/dev/test/systemtest/conformance -rewrite
//
// To add a kind of table, add a row to kinds in conformance_test.go. To add a verb, add an entry in
// verbs_test.go; a test fails for any method of kvnode.Node that is missing there.
package conformance
