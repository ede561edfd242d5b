package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestCommandsShowAModel(t *testing.T) {
	t.Parallel()
	table := write(t, "products.csv", "id,name,price,stock\n7,Boot,90.5,9007199254740993\na/b,Hat,,1\n")
	i := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(table))
	documents := write(t, "shop.yaml", `
- {model: product, id: product_id}
- {entity: product, id: product_id, events: [Viewed]}
- {sync: products, model: product, directory: exports, path: products.csv, key: id, types: {price: number}}
- {audience: dear, public: false, when: {event: Viewed, where: {product_id.price: {gt: 50}}, within: 1d}}
`)
	const loaded = `MODEL +ROWS +SIZE +LAST LOAD +SYNC +COLUMNS\nproduct +2 +0\.1 KB +20\S+Z products +id, name, price, stock\n`
	for _, step := range []struct {
		command, want string
		code          int
	}{
		{"apply " + documents, ``, exitOK},
		{"get", `(?s)\nproduct +0 +0\.0 KB +never +products +-\n.*1 model`, exitOK},
		{"get model:product", `(?s)^model: product\n.*product has not been loaded yet; its sync is products`, exitOK},
		{"inspect model:product 7", `has not been loaded yet`, exitFailed},
		{"schedules run products", ``, exitOK},
		{"get", loaded, exitOK},
		{"status", loaded, exitOK},
		{"status --json", `"models":\[{"name":"product","ids":\["product_id"\],`, exitOK},
		{"get model:product", `product has 2 rows in 0\.1 KB, .*\ncolumns: id, name, price, stock`, exitOK},
		{"inspect model:product 7", `^model product, row "7"\n  id "7"\n  name "Boot"\n  price 90.5\n  stock "9007199254740993"\n$`, exitOK},
		{"inspect model:product a/b --json", `^{"model":"product","id":"a/b","row":{"id":"a/b","name":"Hat","stock":"1"}}`, exitOK},
		{"inspect model:product 007", `the model product has no row with the id "007"`, exitFailed},
		{"inspect model:products 7", `no such model: "products"`, exitFailed},
		{"inspect model:product", `add its id: usher inspect model:product ID`, exitOK},
		{"inspect product:7", `^product:7: unknown product`, exitOK},
		{"inspect product 7", ``, exitUsage},
		{"doctor", `ok +models`, exitOK},
		{"delete dear sync/products model:product --yes", `model:product`, exitOK},
		{"inspect model:product 7", `no such model`, exitFailed},
	} {
		code, out, said := usherRun(t, append(strings.Fields(step.command), "--nats", i.url)...)
		if code != step.code || !regexp.MustCompile(step.want).MatchString(out+said) {
			t.Errorf("usher %s: exit code %d, want %d and %s\n%s%s", step.command, code, step.code, step.want, out, said)
		}
	}
}

func TestWhyAndExplainNameAModel(t *testing.T) {
	t.Parallel()
	table := write(t, "products.csv", "id,stock\n7,0\n")
	receiver := discardingReceiver(t)
	i := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(table), "--destination-allow-private", strings.TrimPrefix(receiver, "http://"))
	run := func(args ...string) string {
		out, _ := mustRun(t, append(args, "--nats", i.url)...)
		return out
	}
	run("apply", "--yes", write(t, "shop.yaml", `
- {model: product, id: product_id}
- {sync: products, model: product, directory: exports, path: products.csv, key: id, types: {stock: number}}
- {attribute: restocked, value: {model: product, id: {last: product_id, of: Viewed, within: 1d}, where: {stock: {gt: 0}}, columns: [id]}}
- {audience: back, max_entries: {count: 1, per: day}, when: {attribute: restocked, exists: true}}
- {audience: stocked, when: {model: product, id: {last: product_id, of: Viewed, within: 1d}, where: {stock: {gt: 0}}}}
- {destination: mail, audience: back, mode: trigger, url: "`+receiver+`"}
`))
	run("schedules", "run", "products")
	run("publish", "ann", `{"type":"track","event":"Viewed","properties":{"product_id":7}}`)
	expect := func(want string, args ...string) {
		t.Helper()
		testutil.Eventually(t, func() error {
			if got := run(args...); !strings.Contains(got, want) {
				return fmt.Errorf("got %s, want %q", got, want)
			}
			return nil
		})
	}
	expect(`a matching row for ["7"]`, "explain", "stocked", "ann")
	expect("an id to look up", "explain", "stocked", "bob")
	testutil.Must(t, os.WriteFile(table, []byte("id,stock\n7,1\n"), 0o600))
	run("schedules", "run", "products", "--accept")
	expect("a silent load of model product", "why", "ann")
}
