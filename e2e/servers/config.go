package servers

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Config says which servers to run. The zero value is one server with the unchanged deploy/nats/single.conf.
type Config struct {
	// Servers is 1, or 3 or 5 for a cluster. Default 1.
	Servers int
	// TLS uses cluster-tls.conf and certificates that certificates.sh makes.
	// Links and route proxies then cannot lose single messages.
	TLS bool
	// ProxyRoutes puts a proxy between any two servers of a cluster.
	ProxyRoutes bool
	// Partitions is the partition count of the subject mapping. 0 keeps the file's: 16 for one server, 64 for
	// a cluster.
	Partitions int
	// Edit, if not nil, changes the text of each configuration file before it is used, for tests of
	// misconfiguration.
	Edit func(name, text string) string
	// Binary is the path of nats-server. Default: the version in go.mod.
	Binary string
}

func (c *Config) validate() error {
	if c.Servers == 0 {
		c.Servers = 1
	}
	if c.Servers != 1 && c.Servers != 3 && c.Servers != 5 {
		return fmt.Errorf("%d servers: want 1, 3 or 5", c.Servers)
	}
	if c.Servers == 1 && (c.TLS || c.ProxyRoutes) {
		return fmt.Errorf("one server has neither TLS nor routes: single.conf is for loopback")
	}
	return nil
}

// file is the configuration that the servers are started with.
func (c *Config) file() string {
	switch {
	case c.Servers == 1:
		return "single.conf"
	case c.TLS:
		return "cluster-tls.conf"
	default:
		return "cluster.conf"
	}
}

// folder returns the directory of the configuration files: the repository's, or an edited copy.
func (c *Config) folder(t testing.TB, root string) string {
	t.Helper()
	original := filepath.Join(root, "deploy", "nats")
	if c.Partitions == 0 && c.Edit == nil {
		return original
	}
	changed := t.TempDir()
	names, err := filepath.Glob(filepath.Join(original, "*.conf"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no configuration in %s: %v", original, err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(changed, filepath.Base(name)), []byte(c.edited(filepath.Base(name), string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return changed
}

func (c *Config) edited(name, text string) string {
	if c.Partitions != 0 {
		mapping := regexp.MustCompile(`partition\(\d+,`)
		text = mapping.ReplaceAllLiteralString(text, "partition("+strconv.Itoa(c.Partitions)+",")
	}
	if c.Edit != nil {
		text = c.Edit(name, text)
	}
	return text
}

// passwords is the part of the environment that every server needs.
func passwords() []string {
	env := []string{"USHER_NATS_ROUTE_PASSWORD=route"}
	for variable, user := range map[string]string{
		"NODE": "usher", "PRODUCER": "producer", "SUBSCRIBER": "subscriber", "GATEWAY": "gateway", "OPERATOR": "operator", "SYSTEM": "system",
	} {
		env = append(env, "USHER_"+variable+"_PASSWORD="+user)
	}
	return env
}

// environment returns a server's environment variables.
func (s *Server) environment(routes []string) []string {
	env := append(passwords(),
		"USHER_NATS_NAME="+s.Name,
		"USHER_NATS_LISTEN="+s.address,
		"USHER_NATS_HTTP="+s.monitor,
		"USHER_NATS_STORE="+strconv.Quote(s.Store),
		"USHER_NATS_ROUTE_LISTEN="+s.route,
		// Advertise a dead address: a server that learned of another by gossip would bypass the proxies. Each
		// has routes to all others anyway.
		"USHER_NATS_ROUTE_ADVERTISE=127.0.0.1:1",
		"USHER_NATS_ROUTES=["+strings.Join(routes, ", ")+"]",
	)
	if s.cluster.certificates != "" {
		env = append(env,
			"USHER_NATS_CERT="+strconv.Quote(filepath.Join(s.cluster.certificates, s.Name+".pem")),
			"USHER_NATS_KEY="+strconv.Quote(filepath.Join(s.cluster.certificates, s.Name+"-key.pem")),
			"USHER_NATS_CA="+strconv.Quote(filepath.Join(s.cluster.certificates, "ca.pem")))
	}
	return env
}
