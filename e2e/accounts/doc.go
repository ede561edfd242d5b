// Package accounts follows docs/accounts.md and docs/catalog.md with a PostgreSQL server. Run it with `make databases`.
package accounts
