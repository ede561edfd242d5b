package source

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Database reports whether the rows are in a database.
func (t Table) Database() bool {
	return strings.Contains(t.From, "://") && !strings.HasPrefix(t.From, "s3://")
}

// databaseReader returns the reader for the scheme of a database URL.
func databaseReader(t Table) (reader, error) {
	u, err := url.Parse(t.From)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, errors.Unwrap(err)) // the URL in it may hold a password
	}
	switch u.Scheme {
	case "postgres", "postgresql", "redshift":
		return readPostgres, nil
	case "mysql", "mariadb":
		return readMySQL, nil
	}
	return nil, fmt.Errorf("%s://: %w", u.Scheme, ErrSource)
}
