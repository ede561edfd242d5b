// Package auth identifies the callers of a node's HTTP address. It stores and verifies
// API tokens, and recognises requests that came through a proxy. It does not decide
// which route needs which credential.
//
// A token is a random secret. Only its SHA-256 hash is stored, as the key of a JSON
// record ([Token]); a secret of 130 random bits needs no slow hash. A new token works
// on every node at once, and a revoked one stops working within [CacheTTL].
package auth
