// Package redisapis tests Redis tables through the other APIs: Go, HTTP, the command line, read
// replicas and backups. It has only tests.
package redisapis
