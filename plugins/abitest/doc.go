// Package abitest is a conformance suite for SDK authors. It checks that modules built with an SDK
// implement all of package abi, by running a special plugin, the probe, in a real host and
// comparing every answer. README.md specifies the probe.
package abitest
