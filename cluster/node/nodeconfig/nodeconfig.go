// Package nodeconfig sets the fields of [node.Config] that have internal types, so that a
// program that embeds a node can use definition files, stored destinations and stored syncs.
//
// It is separate from package node because it links the database and S3 drivers.
package nodeconfig

import (
	"fmt"
	"maps"
	"os"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/definitionfile"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	_ "github.com/usher-audiences/usher/internal/source/drivers" // every source
	"github.com/usher-audiences/usher/internal/source/traitsync"
)

// Options correspond to flags of `usher serve`, with one binding per element. The zero value
// applies no definitions, and allows no secret, private address or sync source.
type Options struct {
	// Paths are definition files or directories to apply at start (--audiences). They may
	// define audiences, attributes, destinations and syncs. "-" is standard input.
	Paths []string
	// Files are further definition files, by name, such as embedded ones. One with the name of
	// a file in Paths replaces it.
	Files map[string][]byte

	// DestinationSecrets let destinations send a secret to some hosts (--destination-secret):
	// NAME=HOST[,HOST] for an environment variable, or file:PATH=HOST[,HOST].
	DestinationSecrets []string
	// DestinationAllowPrivate lets destinations reach HOST:PORT at a loopback or private
	// address (--destination-allow-private).
	DestinationAllowPrivate []string

	// SyncConnections let syncs read a database or S3 prefix whose URL is in the environment,
	// NAME=VARIABLE, or in a file, NAME=file:PATH (--sync-connection).
	SyncConnections []string
	// SyncDirectories let syncs read the files in a directory: NAME=PATH (--sync-directory).
	SyncDirectories []string
	// SyncAllowPrivate lets stored connections reach HOST:PORT at a loopback or private address
	// (--sync-allow-private).
	SyncAllowPrivate []string

	// Env looks up those variables and the proxy settings, as [os.LookupEnv] does. Default: an
	// empty environment.
	Env func(name string) (string, bool)
}

// Kinds returns every kind of stored resource that a definition file may hold.
func Kinds() control.Kinds {
	return control.Kinds{catalog.Resource(), traitsync.Resource(), catalog.ChannelResource()}
}

// Apply sets c's Kinds, OpenDestination and SyncEngine. If there are Paths or Files it also sets
// Documents, which take the place of c.Audiences. An error leaves c unchanged; for mistakes in
// the definitions it is an [github.com/usher-audiences/usher/rules/audience.Diagnostics].
func (o Options) Apply(c *node.Config) error {
	if o.Env == nil {
		o.Env = func(string) (string, bool) { return "", false }
	}
	documents, err := o.documents()
	if err != nil {
		return err
	}
	policy, sources := outbound.Policy{Env: o.Env}, new(traitsync.Catalog)
	for _, option := range []struct {
		name     string
		bindings []string
		add      func(string) error
	}{
		{"DestinationSecrets", o.DestinationSecrets, policy.AllowSecret},
		{"DestinationAllowPrivate", o.DestinationAllowPrivate, policy.AllowPrivateHost},
		{"SyncConnections", o.SyncConnections, func(binding string) error { return sources.AddConnection(binding, o.Env) }},
		{"SyncDirectories", o.SyncDirectories, sources.AddDirectory},
		{"SyncAllowPrivate", o.SyncAllowPrivate, sources.AllowPrivateHost},
	} {
		for i, binding := range option.bindings {
			if err := option.add(binding); err != nil {
				return fmt.Errorf("%s[%d]: %w", option.name, i, err) // not the binding, which may hold a secret
			}
		}
	}
	if documents != nil {
		c.Documents = documents
	}
	c.Kinds, c.SyncEngine = Kinds(), sources
	c.OpenDestination = func(cfg preset.Config) (preset.Sender, error) { return catalog.Open(cfg, policy) }
	return nil
}

// documents returns nil if the options name no definitions.
func (o Options) documents() (*control.Documents, error) {
	files, err := definitionfile.Read(o.Paths, os.Stdin)
	if err != nil {
		return nil, fmt.Errorf("read the definitions: %w", err)
	}
	maps.Copy(files, o.Files)
	if len(files) == 0 {
		return nil, nil
	}
	return Kinds().ParseChange(files)
}
