// Package feed is a model's source for the tests with real nodes: a CSV file of brands, which changes at random and
// which a stored sync loads. The kill and chaos tests have those brands in their events.
package feed

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
)

// definitions has the model, its sync, and audiences that read it in both ways.
const definitions = `- {model: brand, id: brand}
- {sync: brands, model: brand, directory: feed, path: brands.csv, key: id, types: {in_stock: boolean, margin: number}, every: 1s}
- {audience: korean-brands, when: {event: Product Viewed, where: {brand.country: KR}, count: 2, within: lifetime}}
- {audience: high-margin, when: {sum: brand.margin, of: Product Viewed, within: lifetime, gte: 120}}
- audience: back-in-stock
  when:
    model: brand
    id: {last: brand, of: Product Added, where: {brand.in_stock: false}, keep: 3, within: lifetime}
    where: {in_stock: true}
- audience: can-buy-again
  when: {model: brand, id: {last: brand, of: Order Completed, within: lifetime}, where: {in_stock: true}}
  carry:
    seen: {model: brand, id: {last: brand, of: Product Viewed, keep: 2, within: lifetime}, columns: [id, margin], on_exit: true}
`

// viewed are the brands that events name. Further ones keep the removal of a row from looking like a damaged file.
func viewed() []string { return []string{"apple", "bosch", "lg", "samsung"} }

// Feed is the file. It is not safe for concurrent use.
type Feed struct {
	t       testing.TB
	random  *rand.Rand
	dir     string
	brands  map[string]brand
	absent  string // the brand that the file lacks, if any
	changes int
}

type brand struct {
	country string
	inStock bool
	margin  int
}

// New writes the first version of the file.
func New(t testing.TB, random *rand.Rand) *Feed {
	f := &Feed{t: t, random: random, dir: t.TempDir(), brands: make(map[string]brand)}
	for i, id := range append(viewed(), "miele", "nokia", "philips", "sony") {
		f.brands[id] = brand{country: "DE", inStock: i%2 == 0, margin: 10 * i}
	}
	f.brands["lg"] = brand{country: "KR", margin: 30}
	f.brands["samsung"] = brand{country: "KR", inStock: true, margin: 40}
	f.write()
	return f
}

// Flags returns the flags with which a node can read the file.
func (f *Feed) Flags() []string { return []string{"--sync-directory", "feed=" + f.dir} }

// Definitions writes the definitions, and returns their file.
func (f *Feed) Definitions() string {
	path := filepath.Join(f.t.TempDir(), "brands.yaml")
	testutil.Must(f.t, os.WriteFile(path, []byte(definitions), 0o600))
	return path
}

// Change restocks a brand or sells it out, and gives it another margin. That is news.
func (f *Feed) Change() {
	listed := slices.DeleteFunc(viewed(), func(id string) bool { return id == f.absent })
	id := listed[f.random.IntN(len(listed))]
	f.changes++
	changed := f.brands[id]
	changed.inStock, changed.margin = !changed.inStock, 50+f.changes
	f.brands[id] = changed
	f.write()
}

// ChangeRows removes a brand that is in stock, or brings the removed one back. That is a silent load.
func (f *Feed) ChangeRows() {
	if f.absent != "" {
		f.absent = ""
	} else {
		first := slices.IndexFunc(viewed(), func(id string) bool { return f.brands[id].inStock })
		f.absent = viewed()[max(first, 0)]
	}
	f.write()
}

// rows returns the rows that the model must have, by id.
func (f *Feed) rows() map[string]string {
	rows := make(map[string]string)
	for id, b := range f.brands {
		rows[id] = fmt.Sprintf(`{"country":%q,"id":%q,"in_stock":%t,"margin":%d}`, b.country, id, b.inStock, b.margin)
	}
	delete(rows, f.absent)
	return rows
}

// write replaces the file at once, so that no run reads half of it.
func (f *Feed) write() {
	table := []byte("id,country,in_stock,margin\n")
	for _, id := range slices.Sorted(maps.Keys(f.rows())) {
		b := f.brands[id]
		table = fmt.Appendf(table, "%s,%s,%t,%d\n", id, b.country, b.inStock, b.margin)
	}
	partial := filepath.Join(f.dir, "partial")
	testutil.Must(f.t, os.WriteFile(partial, table, 0o600))
	testutil.Must(f.t, os.Rename(partial, filepath.Join(f.dir, "brands.csv")))
}

// Loaded returns the newest revision, or an error unless its rows are those of the file.
func (f *Feed) Loaded(ctx context.Context, conn *bus.Conn) (bus.Manifest, error) {
	newest, err := conn.Definitions().Manifest(ctx)
	if err != nil {
		return newest, err
	}
	table, err := conn.Definitions().Rows(ctx, &newest, "brand")
	if err != nil {
		return newest, err
	}
	if got, want := maps.Collect(table.All()), f.rows(); !maps.Equal(got, want) {
		return newest, fmt.Errorf("the rows of revision %d: got %v, want %v", newest.Revision, got, want)
	}
	return newest, nil
}
