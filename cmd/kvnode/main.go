// Command kvnode is the server and the client of a distributed key-value store where you decide how
// conflicts are resolved.
package main

import "github.com/kvnode/kvnode/cli"

func main() { cli.Main() }
