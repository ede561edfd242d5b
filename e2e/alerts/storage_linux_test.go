//go:build alerts

package alerts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// smallDisk is the mount point of a tmpfs.
type smallDisk string

func mountDisk(t *testing.T) smallDisk {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "nats")
	testutil.Must(t, os.Mkdir(dir, 0o750))
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=400m"); err != nil {
		t.Fatalf("mount a small disk, which needs root: %v", err)
	}
	t.Cleanup(func() { testutil.Must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return smallDisk(dir)
}

// fill grows a ballast file until that share of the disk is used.
func (d smallDisk) fill(t *testing.T, percent uint64) {
	t.Helper()
	ballast, err := os.Create(filepath.Join(string(d), "ballast"))
	testutil.Must(t, err)
	defer ballast.Close()
	testutil.Eventually(t, func() error { // the server writes meanwhile
		var fs syscall.Statfs_t
		testutil.Must(t, syscall.Statfs(string(d), &fs))
		return syscall.Fallocate(int(ballast.Fd()), 0, 0, int64(fs.Bavail-fs.Blocks*(100-percent)/100)*fs.Bsize)
	})
}

func (d smallDisk) free(t *testing.T) {
	t.Helper()
	testutil.Must(t, os.Remove(filepath.Join(string(d), "ballast")))
}

func TestFullLogsAlert(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{})
	in.addNode()
	p := in.monitorHealthy()
	for partition := range in.partitions {
		in.editStream(subject.LogStream(partition), func(c *jetstream.StreamConfig) { c.MaxBytes = 10_000 })
	}
	js := in.jetStream()
	for user, refused := 0, 0; refused < 100; user++ {
		to, body := order(user)
		if _, err := js.Publish(t.Context(), to, body); err != nil {
			refused++
		}
	}
	p.awaitAlert("UsherDoctorError", `check="storage"`)
	in.awaitDoctor(bus.Failure, "storage", "a full log refuses producers")
}

func TestServerLimitAlertsWithTheRunbooksImport(t *testing.T) {
	t.Parallel()
	runbook, err := os.ReadFile("../../docs/reference/alerts.md")
	testutil.Must(t, err)
	edits := map[string][2]string{
		"storage.conf": {"100GB", "1116MB"}, // little more than the streams reserve
		"system.conf":  {"[OPERATORS]", "[OPERATORS, USHER]"},
		"nodes.conf":   {"imports: [", "imports: [\n" + regexp.MustCompile(`\{ service: .*`).FindString(string(runbook))},
	}
	in := startServers(t, servers.Config{Edit: func(name, text string) string { return strings.Replace(text, edits[name][0], edits[name][1], 1) }})
	in.addNode()
	in.monitor(*speedup).awaitAlert("UsherDoctorError", `check="storage"`)
}

func TestServersDiskAlertsBeforeAndWhenItIsFull(t *testing.T) {
	t.Parallel()
	for name, count := range map[string]int{"alone": 1, "cluster": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disk := mountDisk(t)
			c := servers.New(t, servers.Config{Servers: count, Partitions: 2})
			for i := range count {
				store, err := os.MkdirTemp(string(disk), "")
				testutil.Must(t, err)
				testutil.Must(t, os.Symlink(store, c.Server(i).Store))
			}
			c.StartAll()
			c.AwaitReady(t)
			in := &installation{t: t, servers: c, url: c.URL(), partitions: 2}
			in.addNode()
			p := in.monitorHealthy()
			exporter := testnet.FreeAddress(t)
			program.Start(t, exec.Command("../../bin/prometheus-node-exporter", "--collector.disable-defaults", "--collector.filesystem", "--web.listen-address", exporter))
			p.discover("machines", exporter)

			disk.fill(t, 98)
			p.awaitAlert("UsherDiskFilling", `mountpoint="`+string(disk)+`"`)
			if findings := in.awaitDoctor(bus.Note, "storage", "not the disk"); has(findings, bus.Fine, "storage", "") {
				t.Errorf("got %v, want no ok of the storage", findings)
			}
			disk.fill(t, 100)
			p.awaitAlert("UsherLeaseExpired", `severity="critical"`)
			in.awaitDoctor(bus.Failure, "", "disk")

			disk.free(t)
			for i := range count {
				c.Server(i).Stop()
				c.Server(i).Start()
			}
			in.awaitDoctor(bus.Fine, "members", "partitions are owned")
			in.publish(1)
			p.await(`usher_ready == 1 unless on () ` + anyFault)
		})
	}
}

func TestEmbeddedServersDiskAlertsBeforeAndWhenItIsFull(t *testing.T) {
	t.Parallel()
	disk, listen := mountDisk(t), testnet.FreeAddress(t)
	in := &installation{t: t, url: "nats://" + listen, partitions: 2}
	n := in.addNode("--data", filepath.Join(string(disk), "data"), "--listen", listen, "--max-storage", "256MB")
	p := in.monitorHealthy()
	disk.fill(t, 98)
	p.awaitAlert("UsherDoctorError", `check="storage"`)
	in.awaitDoctor(bus.Failure, "storage", "its disk is 9")
	disk.fill(t, 100)
	p.awaitAlert("UsherAllDown", `job="usher"`)
	n.End(t)
	disk.free(t)
	n.start(t)
	p.awaitHealthy()
}
