package clusterdir

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/conf"

	"github.com/usher-audiences/usher/internal/testutil"
)

func newCluster(t *testing.T) Config {
	t.Helper()
	cfg := Config{Dir: filepath.Join(t.TempDir(), "prod"), Hosts: []Host{"n1.example.com", "10.0.0.2", "fd00::3"}, Partitions: 4, Now: time.Now()}
	mustInit(t, cfg)
	return cfg
}

func mustInit(t *testing.T, cfg Config) Result {
	t.Helper()
	result, err := Init(cfg)
	testutil.Must(t, err)
	return result
}

// contents returns the files below a directory, by their slash-separated names.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	testutil.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(text)
		return err
	}))
	return files
}

// changed returns the files of before that now differ.
func changed(t *testing.T, dir string, before map[string]string) []string {
	t.Helper()
	after := contents(t, dir)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(before)), func(name string) bool { return before[name] == after[name] })
}

// verify checks a folder's key, and its certificate against a CA.
func verify(folder, ca string, options x509.VerifyOptions) error {
	pair, err := tls.LoadX509KeyPair(filepath.Join(folder, certFile), filepath.Join(folder, keyFile))
	if err != nil {
		return err
	}
	options.Roots = x509.NewCertPool()
	options.Roots.AppendCertsFromPEM([]byte(ca))
	_, err = pair.Leaf.Verify(options)
	return err
}

func TestSecretsReachOnlyTheirOwners(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	a, err := openAuthority(cfg.Dir)
	testutil.Must(t, err)
	files := contents(t, cfg.Dir)
	const hosts = "10.0.0.2 authority fd00__3 n1.example.com"
	for secret, want := range map[string]string{
		files["authority/ca-key.pem"]:   "authority",
		files["10.0.0.2/key.pem"]:       "10.0.0.2",
		a.SecretsKey:                    hosts + " node",
		a.Passwords[nodePassword]:       hosts + " node",
		a.Passwords[routePassword]:      hosts,
		a.Passwords[operatorPassword]:   hosts + " operator",
		a.Passwords[gatewayPassword]:    hosts + " clients/gateway",
		a.Passwords[producerPassword]:   hosts + " clients/producer",
		a.Passwords[subscriberPassword]: hosts + " clients/subscriber",
		a.Passwords[backendPassword]:    hosts + " clients/backend",
		a.Passwords[systemPassword]:     hosts + " clients/system",
	} {
		holders := make(map[string]bool)
		for name, text := range files {
			if strings.Contains(text, secret) {
				holders[filepath.ToSlash(filepath.Dir(name))] = true
				wantPrivate(t, filepath.Join(cfg.Dir, name))
				wantPrivate(t, filepath.Join(cfg.Dir, filepath.Dir(name)))
			}
		}
		if got := slices.Sorted(maps.Keys(holders)); !slices.Equal(got, slices.Sorted(strings.FieldsSeq(want))) {
			t.Errorf("folders with a secret: got %q, want %s", got, want)
		}
	}
}

func wantPrivate(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	testutil.Must(t, err)
	if info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		t.Errorf("%s: got mode %v, want access for its owner only", path, info.Mode())
	}
}

func TestOnlyAHostsCertificateIdentifiesItsServer(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	ca := contents(t, cfg.Dir)["operator/ca.pem"]
	for _, folder := range []string{"n1.example.com", "10.0.0.2", "fd00__3", "node", "operator"} {
		for _, host := range cfg.Hosts {
			err := verify(filepath.Join(cfg.Dir, folder), ca, x509.VerifyOptions{DNSName: string(host)})
			if got, want := err == nil, folder == host.Folder(); got != want {
				t.Errorf("%s is accepted as the server %s: got %v (%v), want %v", folder, host, got, err, want)
			}
		}
	}
}

func TestServerReadsItsFolderWithoutVariables(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	parsed, err := conf.ParseFile(filepath.Join(cfg.Dir, "fd00__3", serverFile))
	testutil.Must(t, err)
	cluster, _ := parsed["cluster"].(map[string]any)
	got := []any{parsed["listen"], parsed["http"], cluster["listen"], cluster["advertise"]}
	if want := []any{"0.0.0.0:4222", "127.0.0.1:8222", "0.0.0.0:6222", "[fd00::3]:6222"}; !slices.Equal(got, want) {
		t.Errorf("addresses: got %q, want %q", got, want)
	}
	if mapping := contents(t, cfg.Dir)["fd00__3/mapping.conf"]; strings.Count(mapping, "partition(4,1)") != 2 || strings.Contains(mapping, "64") {
		t.Errorf("mapping: got %s, want 4 partitions throughout", mapping)
	}
}

func TestRepeatedInitOnlyAdds(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	cfg.Partitions = 0
	first := contents(t, cfg.Dir)
	if got := mustInit(t, cfg); len(got.Written)+len(got.Kept) != 0 {
		t.Errorf("the same hosts: got %+v, want nothing to report", got)
	}

	edited, deleted := filepath.Join("10.0.0.2", "users.conf"), filepath.Join("10.0.0.2", "nodes.conf")
	testutil.Must(t, os.WriteFile(filepath.Join(cfg.Dir, edited), []byte("edited"), private))
	testutil.Must(t, os.Remove(filepath.Join(cfg.Dir, deleted)))
	testutil.Must(t, os.Remove(filepath.Join(cfg.Dir, "node", keyFile)))
	cfg.Hosts = append(cfg.Hosts, "n4")
	result := mustInit(t, cfg)
	if !slices.Equal(result.Added, []Host{"n4"}) {
		t.Errorf("hosts to start: got %q, want only n4", result.Added)
	}
	want := []string{"10.0.0.2/users.conf", "authority/cluster.json", "node/cert.pem", "node/key.pem"}
	if got := changed(t, cfg.Dir, first); !slices.Equal(got, want) {
		t.Errorf("changed files: got %q, want %q", got, want)
	}
	files := contents(t, cfg.Dir)
	if got := files["10.0.0.2/users.conf"]; got != "edited" || !slices.Contains(result.Kept, edited) {
		t.Errorf("an edited file: got %q and the list %q, want it kept and listed", got, result.Kept)
	}
	for _, name := range []string{"users.conf", "mapping.conf", secretsKeyFile} {
		if got, want := files["n4/"+name], first["fd00__3/"+name]; got != want {
			t.Errorf("the new host's %s: got %s, want %s", name, got, want)
		}
	}
	for _, folder := range []string{"n4", "node"} {
		client := x509.VerifyOptions{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
		testutil.Must(t, verify(filepath.Join(cfg.Dir, folder), first["operator/ca.pem"], client))
	}
}

func TestAddedHostsInheritTheLargestPayload(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	raised := strings.Replace(contents(t, cfg.Dir)["10.0.0.2/storage.conf"], "max_payload: 1MB", "max_payload: 8MB", 1)
	testutil.Must(t, os.WriteFile(filepath.Join(cfg.Dir, "10.0.0.2", "storage.conf"), []byte(raised), private))
	cfg.Hosts = append(cfg.Hosts, "n4", "n5")
	result := mustInit(t, cfg)
	for _, host := range []string{"n4", "n5"} {
		parsed, err := conf.ParseFile(filepath.Join(cfg.Dir, host, serverFile))
		testutil.Must(t, err)
		if got, want := parsed["max_payload"], int64(8<<20); got != want {
			t.Errorf("max_payload of %s: got %v, want %d", host, got, want)
		}
	}
	for host, want := range map[string]bool{"10.0.0.2": false, "fd00__3": true} {
		if got := slices.Contains(result.Kept, filepath.Join(host, "storage.conf")); got != want {
			t.Errorf("storage.conf of %s is listed as different: got %t, want %t", host, got, want)
		}
	}
}

func TestRefusedInitChangesNothing(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Config) error{
		"has 4 partitions, not 16":  func(c *Config) error { c.Partitions = 16; return nil },
		"belongs to the cluster of": func(c *Config) error { c.Hosts = []Host{"10.0.0.2", "b", "c"}; return nil },
		"already has another key":   func(c *Config) error { c.SecretsKey = "another"; return nil },
		"has no folder authority":   func(c *Config) error { return os.RemoveAll(filepath.Join(c.Dir, authorityFolder)) },
		"restore it from your copy": func(c *Config) error { return os.Remove(filepath.Join(c.Dir, authorityFolder, secretsFile)) },
		"must consist of letters": func(c *Config) error {
			return os.WriteFile(filepath.Join(c.Dir, authorityFolder, secretsFile), []byte(`{"passwords": {"USHER_NODE_PASSWORD": "a@b"}}`), private)
		},
	} {
		cfg := newCluster(t)
		testutil.Must(t, change(&cfg))
		before := contents(t, cfg.Dir)
		if _, err := Init(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if !maps.Equal(before, contents(t, cfg.Dir)) {
			t.Errorf("%s: the directory changed", want)
		}
	}
}

func TestRenewReplacesOnlyCertificates(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	before, host := contents(t, cfg.Dir), filepath.Join(cfg.Dir, "10.0.0.2")
	old := t.TempDir()
	testutil.Must(t, os.CopyFS(old, os.DirFS(host)))
	renewal, later := cfg.Now.Add(700*day), cfg.Now.Add(800*day)
	if err := verify(host, before["node/ca.pem"], x509.VerifyOptions{CurrentTime: later}); err == nil {
		t.Fatal("the first certificate has not expired after 800 days")
	}

	_, err := Renew(cfg.Dir, renewal)
	testutil.Must(t, err)
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(before)), func(name string) bool {
		return !strings.HasSuffix(name, "/"+caFile) && !strings.HasSuffix(name, "/"+certFile)
	})
	if got := changed(t, cfg.Dir, before); !slices.Equal(got, want) {
		t.Errorf("changed files: got %q, want %q", got, want)
	}
	testutil.Must(t, verify(host, before["node/ca.pem"], x509.VerifyOptions{CurrentTime: later, DNSName: "10.0.0.2"}))
	testutil.Must(t, verify(old, contents(t, cfg.Dir)["node/ca.pem"], x509.VerifyOptions{CurrentTime: renewal}))

	testutil.Must(t, os.RemoveAll(filepath.Join(cfg.Dir, OperatorFolder)))
	before = contents(t, cfg.Dir)
	if _, err := Renew(cfg.Dir, later); err == nil || len(changed(t, cfg.Dir, before)) > 0 {
		t.Errorf("with a folder missing: got %v and changes to %q, want an error and none", err, changed(t, cfg.Dir, before))
	}
}
