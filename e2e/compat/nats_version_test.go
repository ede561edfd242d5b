//go:build compat

package compat

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/servers"
)

const (
	oldestSupportedNATS = "v2.15.0"
	unsupportedNATS     = "v2.14.5"
)

func startNATS(t *testing.T, version string) *servers.Cluster {
	t.Helper()
	return servers.Start(t, servers.Config{Partitions: 2, Binary: install(t, "github.com/nats-io/nats-server/v2", "nats-server", version)})
}

// TestOldestSupportedNATS serves, backs up and restores on the minimum version, of which doctor only warns.
func TestOldestSupportedNATS(t *testing.T) {
	t.Parallel()
	report := serveBackupRestore(t, startNATS(t, oldestSupportedNATS)).run(t, "doctor", "--json")
	wantFields(t, "doctor", report, "{findings: [{severity: warning, check: version}]}")
}

// TestUnsupportedNATS checks that doctor fails on a server that cannot restore
// backups, and that a restore leaves the installation on it intact.
func TestUnsupportedNATS(t *testing.T) {
	t.Parallel()
	c := startNATS(t, unsupportedNATS)
	n := serveOn(t, current, c)
	n.run(t, "apply", audiences)
	n.run(t, "publish", "ann", `{"event": "Viewed"}`)
	awaitMembers(t, connect(t, n), "viewer", "ann")

	doctor := start(t, current, append([]string{"doctor", "--json", "--nats", c.URL()}, n.login...)...)
	code := doctor.End(t)
	type finding struct{ Severity, Check string }
	var report struct{ Findings []finding }
	if err := json.Unmarshal([]byte(doctor.Out.String()), &report); err != nil || code == 0 || !slices.Contains(report.Findings, finding{"error", "version"}) {
		t.Errorf("doctor: exit code %d, %v; want an error about the version\n%s", code, err, doctor.Out)
	}

	backup := filepath.Join(t.TempDir(), "backup.zip")
	n.run(t, "backup", backup)
	n.stop(t)
	restore := start(t, current, asNode(c, "restore", backup, "--replace")...)
	if code := restore.End(t); code != 1 || !strings.Contains(restore.Err.String(), bus.ErrServerVersion.Error()) {
		t.Errorf("restore: exit code %d, want 1 and %v\n%s", code, bus.ErrServerVersion, restore.Err)
	}
	awaitMembers(t, connect(t, serveOn(t, current, c)), "viewer", "ann")

	// The backup itself is good.
	data := t.TempDir()
	run(t, current, "restore", backup, "--data", data)
	awaitMembers(t, connect(t, serveData(t, current, data)), "viewer", "ann")
}
