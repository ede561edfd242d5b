//go:build databases

package traitsync

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/source"
	_ "github.com/usher-audiences/usher/internal/source/drivers/postgres"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testdb"
	"github.com/usher-audiences/usher/ushertest"
)

var (
	tableRows = flag.Int("sync.rows", 5000, "rows in the table of BenchmarkIncrementalPostgres, at least 1,000")
	sendAll   = flag.Bool("sync.send-all", false, "send the first run's updates too, so that the node has a user for each row")
)

// postgresShop is a node with a stored sync of a PostgreSQL table.
type postgresShop struct {
	*ushertest.Installation
	t       testing.TB
	url     string
	catalog silencedCatalog
}

// newPostgresShop fills the table with rows that were changed one second apart.
func newPostgresShop(t testing.TB, rows int) *postgresShop {
	t.Helper()
	s := &postgresShop{t: t, url: testdb.Postgres(t)}
	s.exec(`CREATE UNLOGGED TABLE customers AS SELECT i::bigint AS id, 'free'::text AS plan, i %% 50 AS seats, 'DE'::text AS country,
		now() - interval '1 hour' - i * interval '1 second' AS updated_at FROM generate_series(1, %d) i;
		CREATE UNIQUE INDEX ON customers (id); CREATE INDEX ON customers (updated_at); ANALYZE customers`, rows)
	testutil.Must(s.t, s.catalog.AddConnection("db=URL", func(string) (string, bool) { return s.url, true }))
	kinds := control.Kinds{Resource()}
	documents, err := kinds.Parse(map[string][]byte{"shop.yaml": []byte(`
- {audience: pro, when: {trait: plan, eq: pro}}
- {sync: crm, connection: db, table: customers, key: id, columns: [plan, seats, country], cursor: updated_at, removed: unset}`)})
	testutil.Must(s.t, err)
	s.Installation = ushertest.Start(t, func(c *node.Config) { c.Kinds, c.Documents, c.SyncEngine = kinds, documents, &s.catalog })
	return s
}

func (s *postgresShop) exec(format string, args ...any) {
	s.t.Helper()
	testutil.Must(s.t, testdb.ExecPostgres(s.t.Context(), s.url, fmt.Sprintf(format, args...)))
}

func (s *postgresShop) run(options syncs.RunOptions) *syncs.Run {
	s.t.Helper()
	ticket, err := s.Node.Syncs().Request(s.t.Context(), control.Actor{}, "crm", options)
	testutil.Must(s.t, err)
	run, err := s.Node.Syncs().Await(s.t.Context(), ticket)
	testutil.Must(s.t, err)
	return run
}

func TestStoredSyncOfPostgres(t *testing.T) {
	t.Parallel()
	s := newPostgresShop(t, 1000)
	if run := s.run(syncs.RunOptions{}); run.Updated != 1000 || run.Error != "" {
		t.Fatalf("the first run: %+v", run)
	}
	s.exec("UPDATE customers SET plan = 'pro', updated_at = now() - interval '1 minute' WHERE id = 900")
	s.run(syncs.RunOptions{})
	s.Await(usher.Entered, "pro", "900")
	s.exec("UPDATE customers SET plan = 'pro', updated_at = now() - interval '5 minutes' WHERE id = 901; DELETE FROM customers WHERE id = 900")
	if run := s.run(syncs.RunOptions{}); run.Mode != syncs.ModeIncremental || run.Rows != 1 || run.Updated != 1 {
		t.Errorf("a late commit: %+v", run)
	}
	if run := s.run(syncs.RunOptions{Full: true}); run.Removed != 1 || run.Updated != 0 {
		t.Errorf("a deleted row: %+v", run)
	}
	s.Await(usher.Exited, "pro", "900")
	s.exec("TRUNCATE customers")
	if run := s.run(syncs.RunOptions{Full: true}); run.Code != syncs.CodeSourceChanged || run.Removed != 0 {
		t.Errorf("an empty table: %+v", run)
	}
}

// The preview ends only if its query is canceled, which takes a second connection through the guard.
func TestPreviewOfAStoredConnection(t *testing.T) {
	t.Parallel()
	address := strings.Replace(testdb.Postgres(t), "127.0.0.1", "localhost", 1)
	catalog := new(Catalog)
	_, host, err := catalog.DescribeConnection(address)
	if err = errors.Join(err, catalog.AllowPrivateHost(host)); err != nil {
		t.Fatal(err)
	}
	n := ushertest.Start(t, func(c *node.Config) { c.SyncEngine = catalog }).Node
	if _, err := n.SetSecret(t.Context(), control.Actor{}, "db", &node.SecretRequest{Value: address, Connection: true}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	const endless = "sync: crm\nconnection: ${secret:db}\nkey: id\nquery: SELECT generate_series(1, 1e12::bigint) AS id, 1 AS seats"
	if preview, err := catalog.WithSecrets(n.Secrets()).Preview(ctx, []byte(endless), 2); err != nil || len(preview.Rows) != 2 || ctx.Err() != nil {
		t.Errorf("got %+v (%v, %v)", preview, err, ctx.Err())
	}
}

func TestLockedTableEndsTheRun(t *testing.T) {
	t.Parallel()
	s := newPostgresShop(t, 10)
	locker, err := pgconn.Connect(t.Context(), s.url)
	testutil.Must(t, err)
	defer func() { _ = locker.Close(t.Context()) }()
	_, err = locker.Exec(t.Context(), "BEGIN; LOCK TABLE customers").ReadAll()
	testutil.Must(t, err)
	document, err := parseDocument("{sync: locked, connection: db, table: customers, key: id, idle_timeout: 1s}")
	testutil.Must(t, err)
	job := &syncs.Job{Spec: document, State: "locked", Log: slog.New(slog.DiscardHandler)}
	if err := s.catalog.Run(t.Context(), s.Node.Conn(), job, new(syncs.Run)); !errors.Is(err, source.ErrIdle) {
		t.Fatalf("got %v, want %v", err, source.ErrIdle)
	}
	testutil.Eventually(t, func() error { // abandoned queries would use up the database's connections
		waiting, err := locker.Exec(t.Context(), "SELECT 1 FROM pg_locks WHERE NOT granted AND relation = 'customers'::regclass").ReadAll()
		testutil.Must(t, err)
		if got := len(waiting[0].Rows); got > 0 {
			return fmt.Errorf("got %d waiting queries, want 0", got)
		}
		return nil
	})
}

// BenchmarkIncrementalPostgres changes 1,000 rows, and measures from the request for a run
// until all of those users have entered an audience. The first, full run builds the whole state,
// but only with -sync.send-all does it give the node all users.
func BenchmarkIncrementalPostgres(b *testing.B) {
	const changed = 1000
	s := newPostgresShop(b, *tableRows)
	s.catalog.silent.Store(!*sendAll)
	full := s.run(syncs.RunOptions{})
	if s.catalog.silent.Store(false); full.Updated != int64(*tableRows) {
		b.Fatalf("the first run: %+v", full)
	}
	stride, round := *tableRows/changed, 0
	var slowest time.Duration
	for b.Loop() {
		b.StopTimer()
		first, plan, want := 1+round%stride, "pro", usher.Entered
		if round/stride%2 == 1 {
			plan, want = "free", usher.Exited
		}
		// Ten minutes between rounds keep all but the previous one out of the overlap.
		s.exec(`UPDATE customers SET plan = '%s', updated_at = least(now(), now() - interval '50 minutes' + %d * interval '10 minutes')
			WHERE id IN (SELECT %d + i * %d FROM generate_series(0, %d) i)`, plan, round, first, stride, changed-1)
		round++
		b.StartTimer()
		begun := time.Now()
		if run := s.run(syncs.RunOptions{}); run.Mode != syncs.ModeIncremental || run.Updated != changed {
			b.Fatalf("got %+v", run)
		}
		for i := range changed {
			s.Await(want, "pro", usher.UserKey(fmt.Sprint(first+i*stride)))
		}
		slowest = max(slowest, time.Since(begun))
	}
	b.ReportMetric(full.Seconds, "first-run-s")
	b.ReportMetric(slowest.Seconds(), "slowest-s")
}

// silencedCatalog discards its updates while silent is set.
type silencedCatalog struct {
	Catalog
	silent atomic.Bool
}

func (c *silencedCatalog) WithSecrets(*secret.Store) syncs.Engine { return c }

func (c *silencedCatalog) Run(ctx context.Context, conn *bus.Conn, job *syncs.Job, out *syncs.Run) error {
	if c.silent.Load() {
		return c.runTo(ctx, conn, discard{}, job, out)
	}
	return c.Catalog.Run(ctx, conn, job, out)
}
