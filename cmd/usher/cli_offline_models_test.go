package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

const (
	brandRules = `{model: product, id: product_id}
---
{audience: acme, when: {event: Viewed, where: {product_id.brand: Acme}, within: 1h}}
---
{audience: cheap, when: {model: product, id: {last: product_id, of: Viewed, within: 1h}, where: {price: {lt: 6}}}}
`
	brandViews = `{"userId":"ann","event":"Viewed","timestamp":"2026-03-10T09:00:00Z","properties":{"product_id":7}}
{"userId":"ben","event":"Viewed","timestamp":"2026-03-10T09:01:00Z","properties":{"product_id":8}}
`
	brandRows = "id,brand,price\n7,Acme,9\n8,Bolt,5\n"
)

func TestOfflineCommandsNeedAModelsRows(t *testing.T) {
	t.Parallel()
	path, log, rows := write(t, "a.yaml", brandRules), write(t, "events.jsonl", brandViews), write(t, "rows.csv", brandRows)
	mustRun(t, "validate", "--strict", path)
	for _, c := range []struct {
		flags string
		code  int
		want  string
	}{
		{"--model product=" + rows, exitOK, ""},
		{"", exitUsage, "pass --model product=FILE"},
		{"--model " + rows, exitUsage, "expected NAME=FILE"},
		{"--model products=" + rows, exitUsage, "no such model"},
		{"--model product=" + rows + " --model product=" + rows, exitUsage, "given twice"},
		{"--model product=" + rows + ".absent", exitUsage, "rows.csv.absent"},
		{"--model product=" + write(t, "keyless.csv", "sku,brand\n7,Acme\n"), exitUsage, "id or product_id"},
		{"--model product=" + write(t, "empty.csv", "id,brand\n"), exitUsage, "empty.csv"},
		{"--model product=" + write(t, "other.csv", "id,brands,price\n7,Acme,9\n"), exitOK, `has no column "brand"`},
	} {
		for _, command := range []string{"validate", "simulate --audiences", "explain acme ann --audiences"} {
			got := runWith(t, "", strings.Fields(fmt.Sprintf("%s %s --log %s %s", command, path, log, c.flags))...)
			if got.code != c.code || !strings.Contains(got.err, c.want) {
				t.Errorf("%s %s: got %d and %s, want %d and %q", command, c.flags, got.code, got.err, c.code, c.want)
			}
		}
	}
}

func TestModelFileIsReadAsByItsSync(t *testing.T) {
	t.Parallel()
	const (
		sync = "---\n{sync: products, model: product, directory: exports, path: products.csv, key: sku, types: {price: number}}\n"
		want = `{"audience":"acme","key":"ann"}` + "\n" + `{"audience":"cheap","key":"ben"}` + "\n"
	)
	log := write(t, "events.jsonl", brandViews)
	for definitions, rows := range map[string]string{
		brandRules:        brandRows,
		brandRules + sync: "id,sku,brand,price\n8,7,Acme,9\n7,8,Bolt,5\n",
	} {
		flags := []string{"--log", log, "--model", "product=" + write(t, "rows.csv", rows)}
		path := write(t, "a.yaml", definitions)
		if out, _ := mustRun(t, append([]string{"simulate", "--members", "--audiences", path}, flags...)...); out != want {
			t.Errorf("%q: got %s, want %s", rows, out, want)
		}
		mustRun(t, append([]string{"validate", "--strict", path}, flags...)...)
		out, _ := mustRun(t, append([]string{"explain", "acme", "ben", "--audiences", path}, flags...)...)
		wantParts(t, out, `product_id.brand is "Bolt"`)
	}
}

func TestFailedTestNamesTheRowThatCameTooLate(t *testing.T) {
	t.Parallel()
	got := runWith(t, "", "test", write(t, "a.yaml", `{model: product, id: product_id}
---
audience: acme
when: {event: Viewed, where: {product_id.brand: Acme}, within: 1h}
tests:
  - timeline: [{at: 0s, track: Viewed, properties: {product_id: p1}}, {at: 1m, rows: {product: {p1: {brand: Acme}}}}]
    expect: [{at: 1m, entered: true}]
`))
	wantParts(t, got.out, `model product has no row "p1"`)
}

func TestLiveSimulationAgreesAcrossLoads(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{})
	n.Apply("{audience: other, when: {event: Other}}") // the first revision has no preview
	url, path := "--nats="+n.URL(), write(t, "a.yaml", brandRules)
	_, stderr := mustRun(t, "apply", url, path)
	wantParts(t, stderr, "acme: its members cannot be previewed, because model product has no rows yet")
	for i, row := range []string{`{"brand":"Acme","price":9}`, `{"brand":"Bolt","price":5}`, `{"brand":"Acme","price":7}`} {
		n.LoadRows("product", i == 1, map[string]string{"7": row})
		user := fmt.Sprint("user-", i)
		event := fmt.Appendf(nil, `{"userId":%q,"event":"Viewed","properties":{"product_id":7}}`, user)
		_, err := n.Conn().NATS().Request("events."+user, event, testutil.Timeout)
		testutil.Must(t, err)
		testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), n.Conn().NATS()) })
	}
	for _, drafts := range [][]string{nil, {"--audiences", path}} {
		_, stderr = mustRun(t, append([]string{"simulate", url, "--from", "1h", "--diff"}, drafts...)...)
		wantParts(t, stderr, "2 loads", "6 transitions on both sides")
	}
	_, stderr = mustRun(t, "validate", url, "--from", "1h", write(t, "b.yaml", strings.Replace(brandRules, "Acme", "acme", 1)))
	wantParts(t, stderr, `product_id.brand misses 3 of 3 values, such as "Acme"`)
}
