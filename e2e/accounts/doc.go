// Package accounts follows docs/accounts.md with a PostgreSQL server. Run it with `make databases`.
package accounts
