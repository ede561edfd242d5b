package doctor_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
)

// loadProducts is the first load of the model product, with the ids 0 to 99.
func (s *shop) loadProducts() {
	s.t.Helper()
	rows := make(map[string]string)
	for i := range 100 {
		rows[strconv.Itoa(i)] = fmt.Sprintf(`{"brand":"Acme","id":"%d","price":%[1]d}`, i)
	}
	s.LoadRows("product", false, rows)
}

const productsSync = "{sync: products, model: product, directory: exports, path: products.csv, key: id, types: {price: number}}"

func TestAModelInUseNeedsASyncALoadAndMatchingIDs(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {model: product, id: [product_id, products.product_id]}
- {model: unused}
- {audience: fan, public: false, when: {event: Viewed, where: {product_id.brand: Acme}, within: 1d}}
- {audience: spender, public: false, when: {sum: products.product_id.price, of: Ordered, within: 1d, gte: 100}}
`)
	wantFindings(t, s.warnings(), "warning models model:product: no sync loads*no rows; this affects fan, spender*`model: product`")
	s.apply(productsSync)
	wantFindings(t, s.warnings(), "warning models model:product: the sync products has not loaded*schedules run products")

	s.loadProducts()
	s.send(110, "u#", `"event":"Viewed","userId":"u#","properties":{"product_id":#}`) // ten are newer than the load
	s.send(20, "u#", `"event":"Ordered","userId":"u#","properties":{"products":[{"product_id":"#"},{"product_id":7}]}`)
	wantFindings(t, s.warnings())

	s.send(10, "u#", `"event":"Ordered","userId":"u#","properties":{"products":[{"product_id":"#"},{"product_id":"007"}]}`)
	wantFindings(t, s.warnings(),
		`warning models model:product: 10 of the latest 30 events with products.product_id*event has "007", and a row has "7"; this affects spender ->`)
	wantFindings(t, s.affecting("fan"))
	matches, err := s.site.IDMatches(t.Context(), "product")
	if err != nil || len(matches) != 2 || matches[0].Events != 110 || matches[0].Unmatched != 10 {
		t.Errorf("got %+v (%v), want two paths, the first with 10 of 110 events unmatched", matches, err)
	}

	s.apply("{audience: typo, public: false, when: {event: Viewed, where: {product_id.brnad: Acme}, within: 1d}}")
	wantFindings(t, s.affecting("typo"), "warning*brnad*brand")
}

func TestTheIDOfAModelsRowNeedsNoLock(t *testing.T) {
	t.Parallel()
	s := startShop(t, `
- {model: product}
- `+productsSync+`
- {audience: safe, public: false, when: {model: product, id: {trait: plan_id}, where: {brand: Acme}}}
- {audience: open, public: false, when: {model: product, id: {trait: wish_id}, where: {brand: Acme}, from_pages: true}}
- {sync: crm, directory: exports, path: people.csv, key: id, columns: [plan_id, wish_id]}
`)
	s.loadProducts()
	_, err := s.Conn().SyncState("crm").SwapHead(t.Context(), []byte(`{"shape":{"names":["plan_id","wish_id"]}}`), 0)
	testutil.Must(t, err)
	_, err = s.Conn().WriteKeys().Create(t.Context(), &bus.WriteKey{Name: "site", Public: true})
	testutil.Must(t, err)
	wantFindings(t, s.warnings(), "note keys*has not: wish_id ->")
}
