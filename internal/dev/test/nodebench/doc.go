// Package nodebench has the benchmarks that measure a part of a whole node.
package nodebench
