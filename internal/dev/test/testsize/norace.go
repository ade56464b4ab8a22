//go:build !race

package testsize

const isRace = false
