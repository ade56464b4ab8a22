// Command kvnode runs and asks nodes of a distributed key-value store in which the user decides what a conflict means.
package main

import "github.com/kvnode/kvnode/cli"

func main() { cli.Main() }
