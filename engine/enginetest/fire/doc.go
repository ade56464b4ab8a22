// Package fire generates continuous load on a cluster while its nodes restart. It records every
// write and read in a ledger, which detects lost writes, resurrected values, and reads that miss a
// write which the same node had acknowledged.
package fire
