package clusterdir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestRemovalChangesOnlyTheListsOfServers(t *testing.T) {
	t.Parallel()
	for i := range 3 { // a name, and both kinds of address
		cfg := newCluster(t)
		host := string(cfg.Hosts[i])
		cfg.Hosts = append(cfg.Hosts, "n4")
		mustInit(t, cfg)
		const own = "USHER_RETENTION=7d\r\n"
		edited := filepath.Join(NodeFolder, SettingsFile)
		text := contents(t, cfg.Dir)["node/usher.env"] + own
		testutil.Must(t, os.WriteFile(filepath.Join(cfg.Dir, edited), []byte(text), private))

		for _, want := range []int{13, 0} {
			removal, err := PlanRemoval(cfg.Dir, host)
			testutil.Must(t, err)
			got, err := removal.Apply()
			if err != nil || !removal.Known || len(got) != want {
				t.Fatalf("%s: got %v, %v and known %v, want %d files of a known host", host, got, err, removal.Known, want)
			}
		}
		if got := contents(t, cfg.Dir)["node/usher.env"]; strings.Contains(got, host) || !strings.HasSuffix(got, own) {
			t.Errorf("got %q, want it with %q and without %s", got, own, host)
		}
		cfg.Hosts = slices.Delete(cfg.Hosts, i, i+1)
		if got := mustInit(t, cfg); len(got.Dropped) > 0 || !slices.Equal(got.Kept, []string{edited}) {
			t.Errorf("init without %s: got %+v, want only %s to differ", host, got, edited)
		}
	}
}

func TestRemovalKeepsThreeHosts(t *testing.T) {
	t.Parallel()
	cfg := newCluster(t)
	if _, err := PlanRemoval(cfg.Dir, "N1.example.com"); !errors.Is(err, ErrTooFewHosts) {
		t.Errorf("got %v, want %v", err, ErrTooFewHosts)
	}
	removal, err := PlanRemoval(cfg.Dir, "n1")
	testutil.Must(t, err)
	if removal.Known {
		t.Error("part of a host's name: got a known host, want an unknown one")
	}
}
