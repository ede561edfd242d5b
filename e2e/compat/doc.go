// Package compat checks this build against the last release, which it builds from
// git history: stored data opens whole, the Go API, flags, routes and JSON fields
// remain, and the release's NATS configuration files still serve its features.
// It also tests the oldest supported nats-server.
//
// The tests need git, the repository's history and the Go module proxy:
//
//	go test -tags compat ./e2e/compat
package compat
