// Package documenttest tests the built-in handlers json-merge and text-merge through the WebAssembly
// host: their properties, their limits, and real merges beside `git merge-file`. Their rules are
// shown by example in their fixtures, under plugins/examples.
package documenttest
