// Package auth identifies the callers of a node's HTTP address. It stores and verifies
// API tokens, console accounts and console sessions, and recognizes requests that came
// through a proxy. Routes declare the [Scope] that they require, and package console
// enforces it.
//
// Tokens and sessions are random secrets. Only a secret's SHA-256 hash is stored, as the
// key of a JSON record; 130 random bits need no slow hash. A new credential works on every
// node at once, and a revoked one stops working within [CacheTTL]. A node that cannot
// read storage accepts none.
package auth
