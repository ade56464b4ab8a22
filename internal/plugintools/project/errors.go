package project

import "errors"

// Errors in a request. Their messages say what to change.
var (
	// ErrName means that a node would not accept the name, or that it is the SDK's.
	ErrName = errors.New("bad plugin name: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit, and not 'kvnode'")
	// ErrLanguage means that there is no SDK for the language.
	ErrLanguage = errors.New("unknown language")
	// ErrNotEmpty means that the target directory is not empty.
	ErrNotEmpty = errors.New("the directory is not empty: choose another one")
	// ErrManifest means that a directory has no valid kvnode.json.
	ErrManifest = errors.New("not a plugin project: create one with 'kvnode plugin new'")
)

// Errors from building. The details are in the build's output.
var (
	// ErrTool means that a tool of the language is missing here.
	ErrTool = errors.New("a tool is missing")
	// ErrBuild means that the tools refused the sources.
	ErrBuild = errors.New("the build failed")
)
