// Package mysql syncs a table of a real MySQL server into a node. Run it with `make mysql`.
// The tests of internal/source use MariaDB, which differs in its sign-in, its TLS and its JSON type.
package mysql
