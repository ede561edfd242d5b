//go:build mysql

package mysql

import (
	"database/sql"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const schema = `
CREATE DATABASE shop;
CREATE TABLE shop.customers (id VARCHAR(20), plan ENUM('free', 'pro'), city TEXT, mrr DECIMAL(10,2), vip BOOLEAN,
  since TIMESTAMP(3) NULL, about JSON, tags SET('a', 'b'));
INSERT INTO shop.customers VALUES
  ('ann', 'pro', 'München', 120.50, true, '2026-01-02 04:04:05.678+01:00', '{"seats": [3]}', 'a,b'),
  ('bob', 'free', NULL, NULL, NULL, NULL, NULL, NULL);
CREATE USER reader IDENTIFIED BY 'secret';
GRANT SELECT ON shop.* TO reader`

// startMySQL starts a new server with the schema in a folder, and returns its address and a connection as root.
func startMySQL(t *testing.T, data string) (address string, root *sql.DB) {
	t.Helper()
	mysqld := func(args ...string) *program.Program {
		common := []string{"--no-defaults", "--datadir=" + data, fmt.Sprint("--user=", os.Geteuid())}
		return program.Start(t, exec.Command("../../bin/mysql/bin/mysqld", slices.Concat(common, args)...))
	}
	if setup := mysqld("--initialize-insecure"); setup.End(t) != 0 {
		t.Fatalf("initialize MySQL: %s", setup.Err)
	}
	free, err := net.Listen("tcp", program.AnyPort)
	testutil.Must(t, err)
	free.Close()
	port := fmt.Sprint("--port=", free.Addr().(*net.TCPAddr).Port)
	server := mysqld("--bind-address=127.0.0.1", port, "--socket="+filepath.Join(data, "socket"), "--mysqlx=OFF")
	t.Log(server.Await(t, server.Err, `ready for connections\. (Version: \S+)`)[1])

	address = free.Addr().String()
	root, err = sql.Open("mysql", "root@tcp("+address+")/?multiStatements=true")
	testutil.Must(t, err)
	t.Cleanup(func() { root.Close() })
	_, err = root.ExecContext(t.Context(), schema)
	testutil.Must(t, err)
	return address, root
}

// cli runs commands against a node that has the audience `pro`.
type cli struct{ binary, nats, dir string }

func startNode(t *testing.T) cli {
	t.Helper()
	binary, err := program.Build("../../cmd/usher")
	testutil.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(binary)) })
	node := program.StartNode(t, program.NodeConfig{Binary: binary, Data: t.TempDir()})
	c := cli{binary: binary, nats: node.NATS, dir: t.TempDir()}
	rule := []byte("{audience: pro, when: {trait: plan, eq: pro}}")
	testutil.Must(t, os.WriteFile(filepath.Join(c.dir, "pro.yaml"), rule, 0o600))
	c.run(t, "apply", "pro.yaml")
	return c
}

func (c cli) run(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(c.binary, append(args, "--nats", c.nats)...)
	cmd.Dir = c.dir
	p := program.Start(t, cmd)
	if p.End(t) != 0 {
		t.Fatalf("usher %s: %s", args, p.Err)
	}
	return p.Out.String()
}

func (c cli) awaitMember(t *testing.T, member, other string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		if got := c.run(t, "members", "pro"); !strings.Contains(got, member) || strings.Contains(got, other) {
			return fmt.Errorf("got the members %q, want only %s", got, member)
		}
		return nil
	})
}

func TestSync(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	address, root := startMySQL(t, data)
	url := "mysql://reader:secret@" + address + "/shop"
	usher := startNode(t)

	t.Run("values keep their types", func(t *testing.T) {
		got := usher.run(t, "sync", url, "--table", "customers", "--key", "id", "--dry-run")
		for _, want := range []string{
			`"plan":"pro"`, `"city":"München"`, `"mrr":120.5`, `"vip":1`, `"since":"2026-01-02T03:04:05.678Z"`,
			`"about":{"seats":[3]}`, `"tags":["a","b"]`,
		} {
			if !strings.Contains(got, want) {
				t.Errorf("got %s, want %s in it", got, want)
			}
		}
	})
	t.Run("an audience follows the table", func(t *testing.T) {
		usher.run(t, "sync", url, "--table", "customers", "--key", "id")
		usher.awaitMember(t, "ann", "bob")
		_, err := root.ExecContext(t.Context(), "UPDATE shop.customers SET plan = IF(id = 'bob', 'pro', 'free')")
		testutil.Must(t, err)
		usher.run(t, "sync", url, "--table", "customers", "--key", "id")
		usher.awaitMember(t, "bob", "ann")
	})
	t.Run("the connection has TLS unless the URL disables it", func(t *testing.T) {
		const query = `SELECT 'ann' AS id, variable_value != '' AS tls
			FROM performance_schema.session_status WHERE variable_name = 'Ssl_cipher'`
		for _, c := range []struct{ options, want string }{
			{"", `"tls":1`},
			{"?ssl-mode=VERIFY_CA&ssl-ca=" + filepath.Join(data, "ca.pem"), `"tls":1`},
			{"?ssl-mode=DISABLED", `"tls":0`},
		} {
			got := usher.run(t, "sync", url+c.options, "--query", query, "--key", "id", "--dry-run")
			if !strings.Contains(got, c.want) {
				t.Errorf("with the options %q: got %s, want %s in it", c.options, got, c.want)
			}
		}
	})
}
