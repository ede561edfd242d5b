package source

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// confinePostgres gives every setting that the URL lacks its default. The driver would take
// it from a PG* variable, a file in the home directory or the operating system's user.
func confinePostgres(u *url.URL) error {
	given := u.Query()
	user := cmp.Or(given.Get("user"), u.User.Username())
	if user == "" || u.Hostname()+given.Get("host") == "" {
		return errors.New("the address must name the host and the user")
	}
	defaults := map[string]string{
		"port": "5432", "dbname": user, "password": "", "passfile": "", "connect_timeout": "30", "target_session_attrs": "any",
		"sslmode": "prefer", "sslcert": "", "sslkey": "", "sslpassword": "", "sslrootcert": "", "sslcertmode": "allow", "sslsni": "1",
		"sslnegotiation": "postgres", "channel_binding": "", "require_auth": "", "min_protocol_version": "", "max_protocol_version": "",
	}
	_, password := u.User.Password()
	elsewhere := map[string]bool{
		"port": u.Port() != "", "dbname": len(u.Path) > 1 || given.Has("database"), "password": password, "sslmode": given.Has("ssl"),
	}
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		if !given.Has(name) && !elsewhere[name] {
			u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+name+"="+strings.ReplaceAll(url.QueryEscape(defaults[name]), "+", "%20"), "&")
		}
	}
	return nil
}
