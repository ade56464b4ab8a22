// Package manual tests the Markdown files of the repository: their links, their layout, and what
// other files say about them. It has no code besides its tests, which import nothing of the product,
// so that an author can run them after every edit.
//
// The commands that a page shows are tested beside the code that they use.
package manual
