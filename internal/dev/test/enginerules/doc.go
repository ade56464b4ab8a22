// Package enginerules has the test that enforces the rules of package engine, which
// engine/README.md states:
//
//   - A layer names nothing of those above it: the store, the shared state, the step, the API.
//   - Only the step, the event loop and the Driver use the step's state.
//   - Only a mutex's owner takes it.
//   - A file changes only what its row in the page's table allows.
//
// The test type-checks the engine together with the files in testdata, which break each rule on
// purpose. It must find exactly the breaches that their comments announce.
package enginerules
