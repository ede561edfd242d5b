package traitsync

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	table "github.com/usher-audiences/usher/internal/source"
)

// StateLocation chooses the directory that holds a feed's state.
type StateLocation struct {
	Root string
	// Name is the directory's name. If it is empty, the name is Label with a hash of the source.
	Name string
	// Label defaults to the name of the table or file.
	Label string
	Env   Env
}

// Apply sets the feed's Dir and Legacy.
func (l StateLocation) Apply(f *Feed) error {
	if l.Name != "" {
		if !filepath.IsLocal(l.Name) || l.Name != filepath.Base(l.Name) || l.Name == "." {
			return fmt.Errorf("state name %q: expected a plain name without path separators", l.Name)
		}
		f.Dir = filepath.Join(l.Root, l.Name)
		return nil
	}
	label := cmp.Or(l.Label, f.People.Name)
	switch {
	case label == "" && f.People.Database():
		label = "query"
	case label == "":
		label = filepath.Base(f.People.String()) // without the credentials of an S3 URL
	}
	source, err := sourceIdentity(f.People, l.Env)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{source, f.People.Name, strings.TrimSpace(f.People.Query), f.People.Key}))
	f.Legacy = filepath.Join(l.Root, strings.ReplaceAll(label, string(filepath.Separator), "-"))
	f.Dir = fmt.Sprintf("%s-%x", f.Legacy, sum[:8])
	if f.Entity != "" { // the first format had no entities
		f.Dir, f.Legacy = f.Dir+"-"+url.PathEscape(f.Entity), ""
	}
	return nil
}

// sourceIdentity returns a file's absolute path, or the settings that select a database's data. Passwords and
// transport options are left out, so that rotating them keeps the state.
func sourceIdentity(t table.Table, env Env) (string, error) {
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
	postgres := u.Scheme == "postgres" || u.Scheme == "postgresql" || u.Scheme == "redshift"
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
