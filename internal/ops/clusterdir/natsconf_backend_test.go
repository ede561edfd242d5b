package clusterdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/conf"

	"github.com/usher-audiences/usher/internal/testutil"
)

// rights returns the distinct permissions, imports and exports that some accounts have.
func rights(accounts map[string]any, names ...string) (all []string) {
	member := func(value any, name string) any {
		object, _ := value.(map[string]any)
		return object[name]
	}
	list := func(value any, name string) []any {
		items, _ := member(value, name).([]any)
		return items
	}
	for _, name := range names {
		permissions := member(list(accounts[name], "users")[0], "permissions")
		for kind, parent := range map[string]any{"publish": permissions, "subscribe": permissions, "imports": accounts[name]} {
			for _, item := range list(parent, kind) {
				all = append(all, fmt.Sprintln(kind, item))
			}
		}
		for _, export := range list(accounts["USHER"], "exports") {
			if slices.Contains(list(export, "accounts"), any(name)) {
				all = append(all, fmt.Sprintln("export", export))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestBackendHasExactlyTheRightsOfProducerAndSubscriber(t *testing.T) {
	t.Parallel()
	parsed, err := conf.ParseFile(filepath.Join(newCluster(t).Dir, "10.0.0.2", serverFile))
	testutil.Must(t, err)
	accounts, _ := parsed["accounts"].(map[string]any)
	got, want := rights(accounts, "BACKENDS"), rights(accounts, "PRODUCERS", "SUBSCRIBERS")
	if len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOlderClusterGetsNoBackend(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	a, err := openAuthority(cfg.Dir)
	testutil.Must(t, err)
	delete(a.Passwords, backendPassword)
	testutil.Must(t, jsonFile(secretsFile, a.secrets).replace(cfg.Dir))
	testutil.Must(t, os.RemoveAll(filepath.Join(cfg.Dir, clientsFolder, "backend")))
	cfg.Hosts = append(cfg.Hosts, "n4")
	written := mustInit(t, cfg).Written
	files := contents(t, cfg.Dir)
	for _, name := range written {
		if !strings.HasPrefix(name, "n4") || strings.Contains(files[filepath.ToSlash(name)], "BACKENDS") {
			t.Errorf("got %s with the backend, want only the new host's files without it", name)
		}
	}
}
