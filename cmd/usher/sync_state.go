package main

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	table "github.com/usher-audiences/usher/internal/source"
)

// locateState chooses the sync's state directory: the explicit name, or else the label
// (its file or table name) with a hash of the source.
func (s *syncing) locateState(label string) error {
	if name := s.flags.stateName; name != "" {
		if !filepath.IsLocal(name) || name != filepath.Base(name) || name == "." {
			return usagef("state name %q: expected a plain name without path separators", name)
		}
		s.Dir = filepath.Join(s.flags.state, name)
		return nil
	}
	source, err := sourceIdentity(s.People, s.con.env)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{source, s.People.Name, strings.TrimSpace(s.People.Query), s.People.Key}))
	s.Legacy = filepath.Join(s.flags.state, strings.ReplaceAll(label, string(filepath.Separator), "-"))
	s.Dir = fmt.Sprintf("%s-%x", s.Legacy, sum[:8])
	return nil
}

// sourceIdentity returns a file's absolute path, or what selects the data of a database.
// Passwords and transport options are left out, so that rotating them keeps the state.
func sourceIdentity(t table.Table, env func(string) (string, bool)) (string, error) {
	if rest, ok := strings.CutPrefix(t.From, "s3://"); ok {
		_, options, _ := strings.Cut(rest, "?")
		values, _ := url.ParseQuery(options) // Validate has parsed the URL
		return values.Get("endpoint") + " " + strings.TrimSuffix(t.String(), "/"), nil
	}
	if !t.Database() {
		return filepath.Abs(t.From)
	}
	u, err := t.DatabaseURL()
	if err != nil {
		return "", err
	}
	parts := []string{u.User.Username(), strings.ToLower(u.Host), u.Path}
	postgres := u.Scheme != "mysql" && u.Scheme != "mariadb"
	for _, setting := range [][2]string{
		{"host", "PGHOST"}, {"port", "PGPORT"}, {"dbname", "PGDATABASE"}, {"user", "PGUSER"},
		{"service", "PGSERVICE"}, {"options", "PGOPTIONS"}, {"search_path"}, {"schema"}, {"currentSchema"},
	} {
		value := u.Query().Get(setting[0])
		if value == "" && postgres && setting[1] != "" {
			value, _ = env(setting[1])
		}
		parts = append(parts, value)
	}
	return fmt.Sprintf("%q", parts), nil
}
