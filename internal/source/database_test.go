//go:build databases

package source

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
	"github.com/usher-audiences/usher/internal/testutil/testdb"
)

func TestPostgres(t *testing.T) {
	url := testdb.Postgres(t)
	if err := testdb.ExecPostgres(t.Context(), url, `
CREATE SCHEMA shop;
CREATE TYPE tier AS ENUM ('gold');
CREATE TABLE shop."Customers" (id bigint, plan text, mrr numeric(10,2), seats int, share float8, vip bool, since timestamptz, seen timestamp,
  born date, about jsonb, tags text[], sizes int[], uid uuid, tier tier, code char(3), nothing text);
INSERT INTO shop."Customers" VALUES (9007199254740993, 'pro "x"', 120.50, 3, 0.1, true, '2026-01-02 03:04:05.678+05:30', '2026-01-02 03:04:05',
  '2026-01-02', '{"a": [1, null]}', '{x,"y z",NULL}', '{1,2}', '00000000-0000-0000-0000-000000000001', 'gold', 'a', NULL);
INSERT INTO shop."Customers" (id, share, since) VALUES (2, 'NaN', 'infinity'), (NULL, 1, NULL);`); err != nil {
		t.Fatal(err)
	}
	rows, _ := all(t, Table{From: url, Name: "shop.Customers", Key: "id"})
	sourcetest.WantRows(t, rows, []string{
		`9007199254740993 {"plan":"pro \"x\"","mrr":120.50,"seats":3,"share":0.1,"vip":true,"since":"2026-01-01T21:34:05.678Z","seen":"2026-01-02T03:04:05Z","born":"2026-01-02","about":{"a":[1,null]},"tags":["x","y z",null],"sizes":[1,2],"uid":"00000000-0000-0000-0000-000000000001","tier":"gold","code":"a","nothing":null}`,
		`2 {"plan":null,"mrr":null,"seats":null,"share":null,"vip":null,"since":"infinity","seen":null,"born":null,"about":null,"tags":null,"sizes":null,"uid":null,"tier":null,"code":null,"nothing":null}`,
		"bad: the key is empty",
	})
	rows, names := all(t, Table{From: url, Name: "shop.Customers", Key: "id", Columns: []Column{{"mrr", "value"}}})
	sourcetest.WantRows(t, rows[:2], []string{`9007199254740993 {"value":120.50}`, `2 {"value":null}`})
	sourcetest.WantRows(t, names, []string{"value"})
	local := map[string]string{"since": typeLocalTime, "seen": typeLocalTime}
	rows, _ = all(t, Table{From: url, Query: `SELECT id, since, seen FROM shop."Customers"`, Key: "id", Types: local})
	sourcetest.WantRows(t, rows[:1], []string{`9007199254740993 {"since":"2026-01-01T21:34:05.678Z","seen":"2026-01-02T03:04:05"}`})
	query := Table{From: url, Query: `SELECT id, count(*) AS n FROM shop."Customers" GROUP BY id ORDER BY id -- all`, Key: "id"}
	rows, _ = all(t, query)
	sourcetest.WantRows(t, rows[:2], []string{`2 {"n":1}`, `9007199254740993 {"n":1}`})
	query.Query = "SELECT 1 AS id, 2 AS n WHERE false"
	rows, names = all(t, query)
	sourcetest.WantRows(t, rows, nil)
	sourcetest.WantRows(t, names, []string{"n"})
	for want, wrong := range map[string]Table{
		"no such column":     {From: url, Query: "SELECT 1 AS n", Key: "id"},
		"does not exist":     {From: url, Name: "nothing", Key: "id"},
		`column "a" appears`: {From: url, Query: "SELECT 1 AS id, 2 AS a", Key: "id", Columns: []Column{{"a", "x"}, {"a", "y"}}},
	} {
		if _, err := wrong.Read(t.Context(), func(Row) error { return nil }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPostgresTypesAndAddresses(t *testing.T) {
	url := testdb.Postgres(t)
	if err := testdb.ExecPostgres(t.Context(), url, "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0"); err != nil {
		t.Fatal(err)
	}
	url = strings.TrimSuffix(url, "postgres") + "latin"
	if err := testdb.ExecPostgres(t.Context(), url+"?client_encoding=UTF8", `
CREATE SCHEMA "Shop"; SET search_path TO "Shop";
CREATE TYPE tier AS ENUM ('gold', 'a,b');
CREATE TABLE c (id char(5), city text, ids uuid[], tiers tier[], spent money, owed money[], grid int[][], notes text[]);
INSERT INTO c VALUES ('u1', 'München', '{00000000-0000-0000-0000-000000000001}', '{gold,"a,b"}', 1249.5, '{-0.05}', '{{1,2},{3,NULL}}', '{"","NULL"}')`); err != nil {
		t.Fatal(err)
	}
	port := url[strings.LastIndex(url, ":")+1 : strings.LastIndex(url, "/")]
	for _, from := range []string{
		url + "?schema=Shop&pgbouncer=true&ssl-mode=DISABLED",
		"jdbc:" + url + "?currentSchema=Shop",
		"host=127.0.0.1 port=" + port + ` user=shop password='a \'b' dbname=latin schema=Shop`,
	} {
		rows, _ := all(t, Table{From: from, Name: "c", Key: "id"})
		sourcetest.WantRows(t, rows, []string{`u1 {"city":"München","ids":["00000000-0000-0000-0000-000000000001"],"tiers":["gold","a,b"],"spent":1249.50,"owed":[-0.05],"grid":[1,2,3,null],"notes":["","NULL"]}`})
	}
}

// TestPostgresTableChangesShape: ALTER TABLE waits until a read has finished, so all rows of one read have
// the same columns.
func TestPostgresTableChangesShape(t *testing.T) {
	url := testdb.Postgres(t)
	const count = 300_000 // more than the connection holds
	if err := testdb.ExecPostgres(t.Context(), url, fmt.Sprintf("CREATE TABLE c AS SELECT i AS id, 'pro'::text AS plan FROM generate_series(1, %d) i", count)); err != nil {
		t.Fatal(err)
	}
	altered := make(chan error, 1)
	read := 0
	_, err := Table{From: url, Name: "c", Key: "id"}.Read(t.Context(), func(row Row) error {
		if read++; read == 1 {
			go func() {
				altered <- testdb.ExecPostgres(context.WithoutCancel(t.Context()), url, "ALTER TABLE c RENAME plan TO tariff")
			}()
		}
		if string(row.Object) != `{"plan":"pro"}` {
			return fmt.Errorf("row %d is %s", read, row.Object)
		}
		return nil
	})
	if err != nil || read != count {
		t.Errorf("read %d rows, %v; want %d", read, err, count)
	}
	if err := <-altered; err != nil {
		t.Fatal(err)
	}
	_, names := all(t, Table{From: url, Name: "c", Key: "id"})
	sourcetest.WantRows(t, names, []string{"tariff"})
}

func TestMariaDB(t *testing.T) {
	url := testdb.MariaDB(t)
	address := strings.TrimSuffix(strings.TrimPrefix(url, "mysql://root@"), "/mysql")
	db, err := sql.Open("mysql", "root@tcp("+address+")/mysql?multiStatements=true&time_zone=%27%2B00%3A00%27")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "CREATE DATABASE shop; SET sql_mode=''; CREATE TABLE shop.customers (id BIGINT UNSIGNED, plan VARCHAR(20) CHARACTER SET utf8mb4, mrr DECIMAL(10,2), "+
		"share DOUBLE, vip BOOLEAN, since TIMESTAMP NULL, seen DATETIME(3), born DATE, about JSON, uid BINARY(4), flag BIT(1), `odd ``name` TEXT);"+
		`INSERT INTO shop.customers VALUES (18446744073709551615, 'é "x"', 120.50, 0.1, true, '2026-01-02 03:04:05', '2026-01-02 03:04:05.678', '2026-01-02', '{"a": 1}', x'ff000001', 1, 'y');`+
		`INSERT INTO shop.customers (id, seen) VALUES (2, '0000-00-00');`); err != nil {
		t.Fatal(err)
	}
	rows, _ := all(t, Table{From: url, Name: "shop.customers", Key: "id"})
	sourcetest.WantRows(t, rows, []string{
		`18446744073709551615 {"plan":"é \"x\"","mrr":120.50,"share":0.1,"vip":1,"since":"2026-01-02T03:04:05Z","seen":"2026-01-02T03:04:05.678Z","born":"2026-01-02","about":"{\"a\": 1}","uid":"ff000001","flag":1,"odd ` + "`" + `name":"y"}`,
		`2 {"plan":null,"mrr":null,"share":null,"vip":null,"since":null,"seen":null,"born":null,"about":null,"uid":null,"flag":null,"odd ` + "`" + `name":null}`,
	})
	local := map[string]string{"since": typeLocalTime, "seen": typeLocalTime}
	rows, _ = all(t, Table{From: url, Query: "SELECT id, since, seen FROM shop.customers", Key: "id", Types: local})
	sourcetest.WantRows(t, rows[:1], []string{`18446744073709551615 {"since":"2026-01-02T03:04:05Z","seen":"2026-01-02T03:04:05.678"}`})
	rows, _ = all(t, Table{From: url, Query: "SELECT id, mrr FROM shop.customers ORDER BY id LIMIT 1;", Key: "id"})
	sourcetest.WantRows(t, rows, []string{`2 {"mrr":null}`})

	if _, err := db.ExecContext(t.Context(), `SET sql_mode=''; CREATE TABLE shop.odd (id BINARY(16), born DATE, n INT(5) ZEROFILL, d DECIMAL(6,2) ZEROFILL, bits BIT(16), s SET('a','b'), empty_set SET('a'));
		INSERT INTO shop.odd VALUES (x'00112233445546778899aabbccddeeff', '0000-00-00', 42, 0.5, 16706, 'a,b', '')`); err != nil {
		t.Fatal(err)
	}
	rows, _ = all(t, Table{From: strings.TrimSuffix(url, "mysql") + "?schema=shop&ssl-mode=PREFERRED&connection_limit=1", Name: "odd", Key: "id"})
	sourcetest.WantRows(t, rows, []string{`00112233-4455-4677-8899-aabbccddeeff {"born":null,"n":42,"d":0.50,"bits":16706,"s":["a","b"],"empty_set":[]}`})
	if _, err := db.ExecContext(t.Context(), `CREATE TABLE shop.c (id INT, plan TEXT, at TIMESTAMP(6) NULL) ENGINE=MyISAM;
		INSERT INTO shop.c VALUES (1, 'a', '2026-01-02 03:04:05.000001'), (2, 'b', '2026-01-02 03:04:05.000002'), (3, 'c', NULL);
		CREATE FUNCTION shop.bump() RETURNS INT BEGIN DELETE FROM shop.c; RETURN 1; END`); err != nil {
		t.Fatal(err)
	}
	checkRestricted(t, url, "shop.c", map[string]string{
		"SELECT shop.bump() AS id":                                 "READ ONLY",
		"SELECT 1) a; DELETE FROM shop.c; SELECT * FROM (SELECT 1": "syntax",
		"SELECT 1 AS id INTO outfile 'x'":                          "OUTFILE",
	})
	if _, err := (Table{From: url + "?ssl-mode=REQUIRED", Name: "shop.odd", Key: "id"}).Read(t.Context(), func(Row) error { return nil }); !errors.Is(err, mysql.ErrNoTLS) {
		t.Errorf("got %v, want a refusal to connect without TLS", err)
	}
}

func TestPostgresCursorAndReadOnly(t *testing.T) {
	url := testdb.Postgres(t)
	if err := testdb.ExecPostgres(t.Context(), url, `ALTER ROLE shop SET timezone TO 'America/Los_Angeles';
CREATE TABLE c (id int, plan text, at timestamptz);
INSERT INTO c VALUES (1, 'a', '2026-01-02 03:04:05.000001Z'), (2, 'b', '2026-01-02 03:04:05.000002Z'), (3, 'c', NULL);
CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'DELETE FROM c; SELECT 1'`); err != nil {
		t.Fatal(err)
	}
	checkRestricted(t, url, "c", map[string]string{
		"SELECT bump() AS id": "read-only",
		"SELECT set_config('transaction_read_only', 'off', true), bump() AS id": "read-write",
		"SELECT 1) a; COMMIT; DELETE FROM c; SELECT * FROM (SELECT 1":           "multiple commands",
	})
}

// checkRestricted wants each query to fail with a text, and then the table's rows by their cursor.
func checkRestricted(t *testing.T, url, name string, writes map[string]string) {
	t.Helper()
	table := Table{From: url, Key: "id", Confined: true, ReadOnly: true}
	for query, want := range writes {
		table.Query = query
		if _, err := table.Read(t.Context(), func(Row) error { return nil }); err == nil || !strings.Contains(errors.Unwrap(err).Error(), want) {
			t.Errorf("%s: got %v, want %q", query, err, want)
		}
	}
	table.Query, table.Name, table.Columns, table.Cursor = "", name, []Column{{"plan", "plan"}}, &Cursor{"at", "2026-01-02T03:04:05.000002Z"}
	sourcetest.WantRows(t, cursorRows(t, table), []string{`2 {"plan":"b"} 2026-01-02T03:04:05.000002Z`, `3 {"plan":"c"} `, "plan"})
	table.Query, table.Name, table.Cursor = "SELECT * FROM "+name+" -- all", "", &Cursor{"id", "3"}
	sourcetest.WantRows(t, cursorRows(t, table), []string{`3 {"plan":"c"} 3`, "plan"})
}
