package source

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

var (
	// connectionString recognizes database settings that are no URL, so that they are never
	// printed as the name of a missing file.
	connectionString = regexp.MustCompile(`(?i)(^|[\s;])(password|pwd)\s*=|^\s*\w+\s*=\S*\s+\w+\s*=|@(tcp|unix)\(`)
	// setting is one keyword and value of a libpq connection string.
	setting = regexp.MustCompile(`^\s*([a-z_]+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|((?:\\.|[^\s'\\])*))(?:\s+|$)`)
	escaped = regexp.MustCompile(`\\(.)`)

	// errAddress never quotes the address, which may hold a password.
	errAddress = errors.New("invalid database address: expected a URL such as postgres://user:password@host:port/name, " +
		"with special characters in the password percent-encoded, or settings such as \"host=db dbname=shop\"")
)

// Database reports whether the rows are in a database.
func (t Table) Database() bool {
	if strings.Contains(t.From, "://") {
		return !strings.HasPrefix(t.From, "s3://")
	}
	return connectionString.MatchString(t.From)
}

// DatabaseURL returns the address of a database source as a URL without the JDBC prefix
// or a driver's name. It may hold a password.
func (t Table) DatabaseURL() (*url.URL, error) {
	if setting.MatchString(t.From) {
		return settingsURL(t.From)
	}
	u, err := url.Parse(strings.TrimPrefix(t.From, "jdbc:"))
	if err != nil || !strings.Contains(t.From, "://") {
		return nil, errAddress
	}
	// An unescaped "/" or "#" in a password moves the rest of it out of the authority.
	if u.User == nil && strings.Contains(u.Path+u.Fragment, "@") {
		return nil, errAddress
	}
	u.Scheme, _, _ = strings.Cut(u.Scheme, "+")
	return u, nil
}

// settingsURL converts a libpq connection string.
func settingsURL(text string) (*url.URL, error) {
	query := make(url.Values)
	for text != "" {
		m := setting.FindStringSubmatch(text)
		if m == nil {
			return nil, errAddress
		}
		query.Set(m[1], escaped.ReplaceAllString(m[2]+m[3], "$1"))
		text = text[len(m[0]):]
	}
	if strings.Contains(query.Get("host"), ";") { // settings separated as in ODBC
		return nil, errAddress
	}
	return &url.URL{Scheme: "postgres", Path: "/", RawQuery: strings.ReplaceAll(query.Encode(), "+", "%20")}, nil
}

// TakeOption removes an option from a URL under any of its names, and returns its value.
// The other options keep their spelling.
func TakeOption(u *url.URL, names ...string) (value string) {
	var kept []string
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		parsed, _ := url.ParseQuery(pair) // the driver reports malformed options
		taken := false
		for _, name := range names {
			if parsed.Has(name) {
				value, taken = parsed.Get(name), true
			}
		}
		if !taken {
			kept = append(kept, pair)
		}
	}
	u.RawQuery = strings.Join(kept, "&")
	return value
}

// DropPoolOptions removes the options by which ORMs size their own connection pools.
func DropPoolOptions(u *url.URL) { TakeOption(u, "connection_limit", "pool_timeout") }

// databaseReader returns the reader for the scheme of a database URL.
func databaseReader(t Table) (Reader, error) {
	u, err := t.DatabaseURL()
	if err != nil {
		return nil, err
	}
	switch u.Scheme {
	case "postgres", "postgresql", "redshift":
		return linkedDatabase("postgres", t, u)
	case "mysql", "mariadb":
		return linkedDatabase("mysql", t, u)
	case "snowflake":
		return linkedDatabase("snowflake", t, u)
	case "bigquery":
		return bigQueryReader(t, u)
	}
	return nil, fmt.Errorf("%s://: %w", u.Scheme, ErrSource)
}

// SelectSQL returns the SELECT that reads the table. Quote writes a name.
func SelectSQL(t Table, quote func(string) string) string {
	join := func(names []string, separator string) string {
		for i, name := range names {
			names[i] = quote(name)
		}
		return strings.Join(names, separator)
	}
	selected, from := "*", join(strings.Split(t.Name, "."), ".")
	if t.Query != "" {
		from = "(" + strings.TrimRight(t.Query, "; \t\r\n") + "\n) rows_of_query"
	} else if len(t.Columns) > 0 {
		var names []string
		if t.Key != "" {
			names = append(names, t.Key)
		}
		for _, c := range t.Columns {
			if c.Name != t.Key {
				names = append(names, c.Name)
			}
		}
		selected = join(names, ", ")
	}
	if c := t.Cursor; c != nil && c.From != "" {
		from += " WHERE (" + quote(c.Column) + " >= " + c.literal() + " OR " + quote(c.Column) + " IS NULL)"
	}
	return "SELECT " + selected + " FROM " + from
}
