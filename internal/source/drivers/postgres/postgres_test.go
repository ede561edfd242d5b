package postgres

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/internal/source"
)

// It changes the environment, so it cannot run in parallel.
func TestConfinedClientIgnoresTheEnvironment(t *testing.T) {
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, ".pgpass"), []byte("*:*:*:*:from-pgpass\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	table := source.Table{From: "postgres://reader@db"}
	if config, _, err := postgresConfig(table); err != nil || config.Password != "from-pgpass" {
		t.Fatalf("usher sync no longer reads ~/.pgpass: %v", err)
	}
	for name, value := range map[string]string{
		"PGPASSWORD": "from-env", "PGPORT": "1", "PGDATABASE": "other", "PGUSER": "other", "PGOPTIONS": "-c role=admin", "PGSSLMODE": "disable",
		"PGSSLCERT": "missing", "PGSSLKEY": "missing", "PGSSLROOTCERT": "missing", "PGHOST": "other", "PGTZ": "Asia/Tokyo",
	} {
		t.Setenv(name, value)
	}
	table.Confined = true
	for from, want := range map[string][]any{
		"postgres://reader@db":                               {"db", uint16(5432), "reader", "", "reader", true, 1},
		"postgres://reader:own@db:6/shop?application_name=x": {"db", uint16(6), "reader", "own", "shop", true, 2},
		"host=db user=reader password=own sslmode=disable":   {"db", uint16(5432), "reader", "own", "reader", false, 1},
		"redshift://reader:own@db/shop?ssl-mode=VERIFY_FULL": {"db", uint16(5439), "reader", "own", "shop", true, 1},
	} {
		table.From = from
		c, _, err := postgresConfig(table)
		if err != nil {
			t.Fatal(err)
		}
		if got := []any{c.Host, c.Port, c.User, c.Password, c.Database, c.TLSConfig != nil, len(c.RuntimeParams)}; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", from, got, want)
		}
	}
	for _, table.From = range []string{"postgres://db/shop", "postgres://reader@/shop"} {
		if _, _, err := postgresConfig(table); err == nil {
			t.Errorf("%s is accepted", table.From)
		}
	}
}

func TestMoneyInAnyLocale(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text     string
		decimals int
		want     string
	}{{"1.249,50 €", 2, "1249.50"}, {"($0.05)", 2, "-0.05"}, {"￥1,249", 0, "1249"}} {
		if got := string(appendMoney(nil, []byte(c.text), c.decimals)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
	}
}
