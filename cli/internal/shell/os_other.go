//go:build !unix

package shell

// ignoreTerminalStop does nothing: only Unix suspends a process for writing to its terminal.
func ignoreTerminalStop() {}
