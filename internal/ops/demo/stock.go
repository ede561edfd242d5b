package demo

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// productsFile is read by productsSync, which shop.yaml defines.
const productsFile, productsSync = "products.csv", "products"

// listing is a row of the product table.
type listing struct {
	product
	name    string
	similar []string // the ids of the products to recommend beside it
}

// pageProducts returns the products of the shop page, which has them in goods.ts too.
func pageProducts() []listing {
	list := func(id, name, category string, price float64, similar ...string) listing {
		return listing{product: product{id: id, category: category, price: price}, name: name, similar: similar}
	}
	return []listing{
		list("fjord-14", "Fjord 14", "laptops", 1319.99, "dune-13", "heath-16", "hush-2"),
		list("dune-13", "Dune 13", "laptops", 1199.99, "fjord-14", "heath-16", "murmur"),
		list("heath-16", "Heath 16", "laptops", 1559.99, "fjord-14", "dune-13", "boom"),
		list("hush-2", "Hush 2", "headphones", 189.99, "murmur", "boom", "knots"),
		list("murmur", "Murmur", "headphones", 79.99, "hush-2", "boom", "tides"),
		list("boom", "Boom", "headphones", 129.99, "hush-2", "murmur", "masts"),
		list("knots", "Knots for everyone", "books", 24.99, "tides", "masts", "murmur"),
		list("tides", "Reading the tides", "books", 31.99, "knots", "masts", "hush-2"),
		list("masts", "A short history of masts", "books", 19.99, "knots", "tides", "boom"),
	}
}

// simulatedProducts returns the products that the simulated visitors view.
func simulatedProducts() (all []listing) {
	for _, category := range categories() {
		for n := range shelf {
			next := shelved(category, (n+1)%shelf)
			name := fmt.Sprintf("%s, model %d", title(category), n+1)
			all = append(all, listing{product: shelved(category, n), name: name, similar: []string{next.id}})
		}
	}
	return all
}

// productsCSV returns the shop's product table.
func productsCSV(soldOut map[string]bool) []byte {
	records := [][]string{{"id", "name", "category", "price", "in_stock", "similar"}}
	for _, l := range slices.Concat(pageProducts(), simulatedProducts()) {
		price := strconv.FormatFloat(l.price, 'f', 2, 64)
		similar, _ := json.Marshal(l.similar) // texts cannot fail
		records = append(records, []string{l.id, l.name, l.category, price, strconv.FormatBool(!soldOut[l.id]), string(similar)})
	}
	var text bytes.Buffer
	_ = csv.NewWriter(&text).WriteAll(records) // a buffer cannot fail
	return text.Bytes()
}

// exportProducts replaces the product table in one step, so that a run never reads half of it.
func exportProducts(dir string, soldOut map[string]bool) error {
	next := filepath.Join(dir, productsFile+".next")
	if err := os.WriteFile(next, productsCSV(soldOut), 0o600); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(dir, productsFile))
}

// stockRoom is the shop's back office. It tells Usher nothing directly: it exports the product table again, and asks
// for a run of the stored sync.
type stockRoom struct {
	exports string
	syncs   *syncs.Service

	mu      sync.Mutex // guards soldOut and the file
	soldOut map[string]bool
}

func (s *stockRoom) mount(mux *http.ServeMux) {
	sameOrigin := http.NewCrossOriginProtection().Handler
	setting := func(inStock bool) http.Handler {
		return sameOrigin(respondWith(func(r *http.Request) (any, error) { return s.change(r.Context(), r.PathValue("id"), inStock) }))
	}
	mux.Handle("GET /stock", respondWith(func(*http.Request) (any, error) { return s.current(), nil }))
	mux.Handle("POST /stock/{id}/sell-out", setting(false))
	mux.Handle("POST /stock/{id}/restock", setting(true))
}

// stock is what the shop page gets.
type stock struct {
	SoldOut []string `json:"soldOut"`
}

func (s *stockRoom) current() stock {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.AppendSeq([]string{}, maps.Keys(s.soldOut)) // not null in JSON
	slices.Sort(ids)
	return stock{SoldOut: ids}
}

// change sells a product out or restocks it, and waits until the sync has loaded that.
func (s *stockRoom) change(ctx context.Context, id string, inStock bool) (stock, error) {
	if !slices.ContainsFunc(pageProducts(), func(l listing) bool { return l.id == id }) {
		return stock{}, refusal(fmt.Sprintf("The shop has no product %q.", id))
	}
	if err := s.export(id, inStock); err != nil {
		return stock{}, err
	}
	ticket, err := s.syncs.Request(ctx, control.Actor{Name: "the demo's shop"}, productsSync, syncs.RunOptions{})
	if err != nil {
		return stock{}, err
	}
	run, err := s.syncs.Await(ctx, ticket)
	if err != nil {
		return stock{}, err
	}
	if run.Error != "" {
		return stock{}, errors.New(run.Error)
	}
	return s.current(), nil
}

func (s *stockRoom) export(id string, inStock bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if inStock {
		delete(s.soldOut, id)
	} else {
		s.soldOut[id] = true
	}
	return exportProducts(s.exports, s.soldOut)
}
