// Package config lets a conflict handler written in Go accept a configuration, which it then finds
// in sdk.Conflict.Config. Package sdk has an example.
//
// It is a package of its own because Go cannot export a function conditionally: only a module that
// imports it exports check_config, so a node can reject a configuration that other modules would
// ignore.
package config

import "errors"

// Check returns an error that says what is wrong with a configuration, or nil to accept it. A node
// calls it before a table gets the configuration, and never with an empty one. The bytes are valid
// during the call.
type Check func(config []byte) error

// check is what the export runs.
//
//nolint:gochecknoglobals // a module's exports are plain functions
var check Check = func([]byte) error {
	return errors.New("the module has no check for configurations: call config.Handle in an init function")
}

// Handle makes c this module's check for configurations. Call it from init.
func Handle(c Check) { check = c }
