// Package compat checks this build against the releases, which it builds from
// git history: stored data opens whole, the Go API, flags, routes and JSON fields
// remain, and the releases' NATS configuration files still serve their features.
// It also tests the oldest supported nats-server.
//
// The tests need git, the repository's history and the Go module proxy:
//
//	go test -tags compat ./e2e/compat
//
// That checks the latest release. Add -releases=all for the older ones, their migrations and an unsupported
// nats-server.
package compat
