package traitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// Catalog holds the connections and directories that a node's operator has named. Stored syncs
// can read only those and the stored connections. It implements [syncs.Engine]. The zero value has none.
// Add all of them before the first use.
type Catalog struct {
	connections map[string]connection
	directories map[string]string
	secrets     *secret.Store
	guard       outbound.Policy // for stored connections
}

type connection struct {
	kind    string
	address func() (string, error) // read for each run, so that a secret in a file can be rotated
}

// AddConnection takes NAME=VARIABLE or NAME=file:PATH. The environment variable or file holds
// a database URL or an s3:// URL.
func (c *Catalog) AddConnection(binding string, env Env) error {
	name, from, _ := strings.Cut(binding, "=")
	path, inFile := strings.CutPrefix(from, "file:")
	looksLikeAddress := strings.Contains(path, "://") || strings.Contains(path, "password=")
	namesFileOrVariable := inFile || regexp.MustCompile(`^\w+$`).MatchString(from)
	if !sourceName.MatchString(name) || looksLikeAddress || !namesFileOrVariable {
		// The text may be a URL with its password.
		return errors.New("expected NAME=VARIABLE or NAME=file:PATH, where the environment variable or the file holds the URL")
	}
	if _, taken := c.connections[name]; taken {
		return fmt.Errorf("%s is named twice", name)
	}
	read := func() (string, error) {
		if inFile {
			text, err := os.ReadFile(path)
			return strings.TrimSpace(string(text)), err
		}
		if value, _ := env(from); value != "" {
			return strings.TrimSpace(value), nil
		}
		return "", fmt.Errorf("the environment variable %s is not set", from)
	}
	address, err := read()
	kind := ""
	if err == nil {
		kind, err = connectionType(address)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if c.connections == nil {
		c.connections = make(map[string]connection)
	}
	c.connections[name] = connection{kind, read}
	return nil
}

// connectionType checks an address, and returns its [syncs.Source] type.
func connectionType(address string) (string, error) {
	t := source.Table{From: address, Confined: true}
	if strings.HasPrefix(address, "s3://") {
		_, err := source.Open(t)
		return "s3", err
	}
	if !t.Database() {
		return "", errors.New("expected a database URL or an s3:// URL; name a directory with --sync-directory")
	}
	t.Name = "table"
	if _, err := source.Open(t); err != nil {
		return "", err
	}
	u, err := t.DatabaseURL()
	if err != nil {
		return "", err
	}
	return typeOfScheme(u.Scheme), nil
}

func typeOfScheme(scheme string) string {
	return cmp.Or(map[string]string{"postgresql": "postgres", "redshift": "postgres", "mariadb": "mysql"}[scheme], scheme)
}

// AddDirectory takes NAME=PATH.
func (c *Catalog) AddDirectory(binding string) error {
	name, path, _ := strings.Cut(binding, "=")
	if !sourceName.MatchString(name) || path == "" {
		return errors.New("expected NAME=PATH")
	}
	if _, taken := c.directories[name]; taken {
		return fmt.Errorf("%s is named twice", name)
	}
	root, err := os.OpenRoot(path)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if c.directories == nil {
		c.directories = make(map[string]string)
	}
	c.directories[name], err = filepath.Abs(path)
	return errors.Join(err, root.Close())
}

// Sources implements [syncs.Engine].
func (c *Catalog) Sources() (all []syncs.Source) {
	for _, name := range slices.Sorted(maps.Keys(c.connections)) {
		all = append(all, syncs.Source{Name: name, Kind: "connection", Type: c.connections[name].kind})
	}
	for _, name := range slices.Sorted(maps.Keys(c.directories)) {
		all = append(all, syncs.Source{Name: name, Kind: "directory", Type: "files"})
	}
	return all
}

// Knows implements [syncs.Engine].
func (c *Catalog) Knows(ctx context.Context, document []byte) bool {
	s, err := decodeSpec(document)
	known := err == nil && s.check(true) == nil && c.lacks(ctx, &s.storedTable) == nil
	for name := range s.Lists {
		known = known && c.lacks(ctx, s.list(name)) == nil
	}
	return known
}

// lacks returns an error if the table's source is not in the catalog.
func (c *Catalog) lacks(ctx context.Context, t *storedTable) error {
	if name, stored := secret.NameOf(t.Connection); stored {
		_, err := c.storedConnection(ctx, name)
		return err
	}
	kind, name := "connection", t.Connection
	_, known := c.connections[name]
	if t.Directory != "" {
		kind, name = "directory", t.Directory
		_, known = c.directories[name]
	}
	if known {
		return nil
	}
	err := fmt.Errorf("this node has no %s %s: start every node with --sync-%[1]s %[2]s=VALUE", kind, name)
	return &syncs.RunError{Code: syncs.CodeSourceUnknown, Err: err}
}

// table returns a table that reads only its named source. The caller closes any Root.
func (c *Catalog) table(ctx context.Context, t *storedTable) (table source.Table, err error) {
	if err := c.lacks(ctx, t); err != nil {
		return table, err
	}
	table = t.at(t.Path)
	table.Confined, table.ReadOnly = true, true
	if t.Directory != "" {
		table.Root, err = os.OpenRoot(c.directories[t.Directory])
		return table, err
	}
	conn := c.connections[t.Connection]
	if name, stored := secret.NameOf(t.Connection); stored {
		if conn, err = c.storedConnection(ctx, name); err != nil {
			return table, err
		}
		table.Dial = c.dialStored
	}
	table.From, err = conn.address()
	if err == nil { // a file may have changed, and anything else would be read as a path
		conn.kind, err = connectionType(table.From)
	}
	switch {
	case err != nil:
	case conn.kind != "s3" && t.Path != "":
		err = errors.New("it is a database, so it takes a table or a query and no path")
	case conn.kind == "s3" && t.Path != "." && t.Path != "":
		u, _ := url.Parse(table.From) // connectionType has parsed it
		u.Path, u.RawPath = strings.TrimSuffix(u.Path, "/")+"/"+t.Path, ""
		table.From = u.String()
	}
	if err != nil {
		err = fmt.Errorf("connection %s: %w", t.Connection, err)
	}
	return table, err
}

// feed returns the tables of a document. The caller passes it to closeRoots, also after an error.
func (c *Catalog) feed(ctx context.Context, s *spec) (f Feed, err error) {
	f = Feed{Entity: s.Entity, Owner: s.Owner, Unset: s.Removed == "unset", Lists: make(map[string]source.Table)}
	f.People, err = c.table(ctx, &s.storedTable)
	for _, name := range slices.Sorted(maps.Keys(s.Lists)) {
		if err == nil {
			f.Lists[name], err = c.table(ctx, s.list(name))
			f.limit(name, s.Lists[name].Newest)
		}
	}
	return f, err
}

func closeRoots(f *Feed) {
	EditTables(f, func(t *source.Table) {
		if t.Root != nil {
			_ = t.Root.Close() // it was only read
		}
	})
}
