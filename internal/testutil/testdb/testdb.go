//go:build databases

// Package testdb starts database servers for tests.
package testdb

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/usher-audiences/usher/internal/testutil"
)

// database is a test's server, on loopback. Both servers refuse to run as root, so under root they run as an
// unprivileged user.
type database struct {
	dir   string
	owner *syscall.Credential // nil for the test's own user
}

func newDatabase(t testing.TB) *database {
	t.Helper()
	dir, err := os.MkdirTemp("", "usher-database-") // t.TempDir is open to its owner alone
	testutil.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	d := &database{dir: dir}
	if os.Getuid() == 0 {
		nobody, err := user.Lookup("nobody")
		testutil.Must(t, err)
		uid, _ := strconv.Atoi(nobody.Uid)
		gid, _ := strconv.Atoi(nobody.Gid)
		testutil.Must(t, os.Chown(dir, uid, gid))
		d.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	return d
}

// command finds a program, also where Debian keeps those of PostgreSQL.
func (d *database) command(t testing.TB, name string, args ...string) *exec.Cmd {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
		if len(found) == 0 {
			t.Fatalf("%v: `make test-sdks` installs it", err)
		}
		path = found[len(found)-1]
	}
	c := exec.Command(path, args...)
	c.Dir, c.SysProcAttr = d.dir, &syscall.SysProcAttr{Credential: d.owner}
	c.Env = append(os.Environ(), "TMPDIR="+d.dir) // the machine's own may be closed to the owner
	return c
}

func (d *database) run(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := d.command(t, name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

// serve starts the server on a free port, and retries if another process took that port first. It returns the
// port once the server reports that it is ready.
func (d *database) serve(t testing.TB, ready, name string, args func(port string) []string) string {
	t.Helper()
	var said strings.Builder
	for range 5 {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		testutil.Must(t, err)
		_, port, _ := net.SplitHostPort(free.Addr().String())
		_ = free.Close()
		c := d.command(t, name, args(port)...)
		stderr, err := c.StderrPipe()
		testutil.Must(t, err)
		testutil.Must(t, c.Start())
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			said.WriteString(lines.Text() + "\n")
			if !strings.Contains(lines.Text(), ready) {
				continue
			}
			drained := make(chan struct{})
			go func() { defer close(drained); _, _ = io.Copy(io.Discard, stderr) }()
			t.Cleanup(func() {
				_ = c.Process.Signal(syscall.SIGQUIT)
				<-drained
				_ = c.Wait()
			})
			return port
		}
		_ = c.Wait()
	}
	t.Fatalf("%s does not start:\n%s", name, &said)
	return ""
}

// Postgres starts a PostgreSQL server, and returns its URL.
func Postgres(t testing.TB) string {
	t.Helper()
	d := newDatabase(t)
	d.run(t, "initdb", "-D", "data", "-U", "shop", "--auth=trust", "-E", "UTF8", "--locale=C", "--no-sync")
	port := d.serve(t, "ready to accept connections", "postgres", func(port string) []string {
		return []string{"-D", "data", "-c", "listen_addresses=127.0.0.1", "-p", port, "-k", d.dir, "-c", "fsync=off"}
	})
	return "postgres://shop@127.0.0.1:" + port + "/postgres"
}

// MariaDB starts a MariaDB server, and returns its URL.
func MariaDB(t testing.TB) string {
	t.Helper()
	d := newDatabase(t)
	d.run(t, "mariadb-install-db", "--no-defaults", "--datadir="+d.dir+"/data", "--auth-root-authentication-method=normal", "--skip-test-db")
	port := d.serve(t, "ready for connections", "mariadbd", func(port string) []string {
		return []string{"--no-defaults", "--datadir=" + d.dir + "/data", "--bind-address=127.0.0.1", "--port=" + port, "--socket=" + d.dir + "/s"}
	})
	return "mysql://root@127.0.0.1:" + port + "/mysql"
}

// ExecPostgres runs statements.
func ExecPostgres(ctx context.Context, url, text string) error {
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	_, err = conn.Exec(ctx, text).ReadAll()
	return err
}
