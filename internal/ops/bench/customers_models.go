package bench

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules/membership"
)

// The rows of [RowModels] load a product table from a CSV file, with a stored sync.

// The names of two rows of [RowModels], whose CPU per event is compared.
const (
	RowColumnInEvent = "models-column"
	RowColumnInModel = "models-lookup"
)

const (
	// productsMax is the size of the table. With fewer customers it has one product for each, and the other sizes
	// shrink with it.
	productsMax = 100_000
	// smallLoadsMax loads each change smallLoadRows prices.
	smallLoadsMax, smallLoadRows = 300, 10
	// In a row of events, each product is viewed viewsPerProduct times, by one of the shoppers.
	viewsPerProduct, shoppers = 5, 1000
	// Each customer views customerViews products before the prices halve.
	customerViews = 3
	brands        = 50

	priceDrop = "price-drop"

	modelDocuments = `
- {model: product, id: sku}
- {sync: products, model: product, directory: exports, path: products.csv, key: id, types: {price: number, in_stock: boolean}}
- {audience: models-column, when: {event: Item Listed, where: {brand: brand-7}, within: 1d}}
- {audience: models-lookup, when: {event: Item Shown, where: {sku.brand: brand-7}, within: 1d}}`

	priceDropAudience = `
audience: price-drop
when:
  formula: rows != null && seen != null && rows.exists(r, seen.exists(s, s.key == r.id && double(r.price) <= 0.8 * double(s.value)))
  with:
    rows: {model: product, id: {last: sku, of: Item Viewed, keep: 20, within: 30d}, columns: [id, price]}
    seen: {min: sku.price, of: Item Viewed, per: sku, within: 30d}`
)

func (in *installation) measuresModels() bool { return slices.Contains(in.Rows, RowModels) }

// exportsDir is the directory that the nodes' syncs may read.
func (in *installation) exportsDir() string { return filepath.Join(in.dir, "exports") }

// catalog is the product table, and the operations on it.
type catalog struct {
	in         *installation
	prices     []int   // by product
	heapBefore []int64 // of each node, before the first load
}

func (in *installation) modelOperations() []operation {
	if !in.measuresModels() {
		return nil
	}
	c := &catalog{in: in, prices: make([]int, min(in.Customers, productsMax))}
	for i := range c.prices {
		c.prices[i] = 100 + 2*(i%450)
	}
	loads := smallLoadsMax * len(c.prices) / productsMax
	operations := []operation{
		{name: "models-first", title: fmt.Sprintf("First load of %d products", len(c.prices)), run: c.withHeap(c.loading), around: after(c.declare)},
		{name: "models-same", title: "A run without a change", run: in.settled(c.loading)},
		{name: "models-small", title: fmt.Sprintf("%d loads of %d rows", loads, smallLoadRows), run: c.withHeap(c.smallLoads(loads))},
		{name: "models-unread", title: "1% change, read only by events", run: in.settled(c.loading), around: after(c.raisePrices)},
		{name: RowColumnInEvent, title: "Events with their brand", run: c.views(RowColumnInEvent, eventWithBrand)},
		{name: RowColumnInModel, title: "Events that look it up", run: c.views(RowColumnInModel, eventWithID)},
		{name: "models-drop", title: "1% of the prices halve", run: in.settled(c.dropPrices), around: after(c.storeViewers)},
	}
	for i := range operations {
		operations[i].option = RowModels
	}
	return operations
}

func productID(i int) string { return fmt.Sprintf("product-%06d", i) }

func brandOf(product int) string { return "brand-" + strconv.Itoa(product%brands) }

// export writes the table. A row takes about 200 B in the model.
func (c *catalog) export() error {
	var text bytes.Buffer
	text.WriteString("id,name,brand,category,price,in_stock,image\n")
	for i, price := range c.prices {
		fmt.Fprintf(&text, "%s,Product number %d,%s,category-%d,%d,true,https://cdn.shop.example/images/%[1]s.jpg\n",
			productID(i), i, brandOf(i), i%400, price)
	}
	return os.WriteFile(filepath.Join(c.in.exportsDir(), "products.csv"), text.Bytes(), 0o600)
}

// declare applies the model and its sync. It then restarts the nodes, so that no earlier row's users are in their heap.
func (c *catalog) declare() (err error) {
	in := c.in
	if err := inOrder(c.export, in.deploying(modelDocuments), in.settle, c.restart); err != nil {
		return err
	}
	c.heapBefore, err = in.liveHeaps()
	return err
}

func (c *catalog) restart() error {
	in := c.in
	return inOrder(in.stopNodes, in.startNodes, in.awaitBalance, in.warmUp, in.settle)
}

// runSync returns once the run's load, if it has one, is live.
func (c *catalog) runSync() error { return c.in.operate("schedules", "run", "products") }

func (c *catalog) loading(row *Row) error { return timed(row, c.runSync) }

func (c *catalog) smallLoads(loads int) func(*Row) error {
	changeAndLoad := func() error {
		for n := range loads * smallLoadRows {
			c.prices[scattered(n, len(c.prices))] += 2
			if (n+1)%smallLoadRows > 0 {
				continue
			}
			if err := inOrder(c.export, c.runSync); err != nil {
				return err
			}
		}
		return nil
	}
	return func(row *Row) error { return timed(row, changeAndLoad) }
}

// isOnSale is true of 1% of the products.
func isOnSale(product int) bool { return product%100 == 7 }

func (c *catalog) reprice(change func(price int) int) error {
	for i, price := range c.prices {
		if isOnSale(i) {
			c.prices[i] = change(price)
		}
	}
	return c.export()
}

func (c *catalog) raisePrices() error { return c.reprice(func(price int) int { return price + 2 }) }

// withHeap is [installation.settled] for a row that also reports how far the live heap has grown.
func (c *catalog) withHeap(run func(*Row) error) func(*Row) error {
	return func(row *Row) error {
		if err := c.in.settled(run)(row); err != nil {
			return err
		}
		heaps, err := c.in.liveHeaps()
		for i, heap := range heaps {
			row.AddedHeapBytes = max(row.AddedHeapBytes, heap-c.heapBefore[i])
		}
		return err
	}
}

// liveHeaps returns each node's heap after a garbage collection.
func (in *installation) liveHeaps() ([]int64, error) {
	heaps := make([]int64, len(in.nodes))
	for i, n := range in.nodes {
		for range 2 { // the first collection only retires the contents of pools
			var err error
			if heaps[i], err = in.liveHeap(n); err != nil {
				return nil, fmt.Errorf("read the heap of %s: %w", n.name, err)
			}
		}
	}
	return heaps, nil
}

func (in *installation) liveHeap(n *measured) (int64, error) {
	request, err := http.NewRequestWithContext(in.ctx, http.MethodGet, "http://"+n.http+"/debug/pprof/heap?gc=1&debug=1", nil)
	if err != nil {
		return 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer func() { _ = response.Body.Close() }()
	profile, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	found := regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)$`).FindSubmatch(profile)
	if found == nil {
		return 0, fmt.Errorf("the response (%s) is no heap profile", response.Status)
	}
	return strconv.ParseInt(string(found[1]), 10, 64)
}

// productEvent returns a user's event with some properties, which are members of a JSON object.
func productEvent(n int, key, name, properties string) workload.Event {
	id := name + " " + strconv.Itoa(n)
	payload := fmt.Appendf(nil, `{"type":"track","event":%q,"userId":%q,"messageId":%q,"properties":{%s}}`, name, key, id, properties)
	return workload.Event{Key: membership.UserKey(key), Subject: subject.Events(subject.Token(key)), Payload: payload, ID: id}
}

// eventWithBrand has its id at a path that is not the model's, so that it causes no look-up.
func eventWithBrand(n int, key string, product int) workload.Event {
	return productEvent(n, key, "Item Listed", fmt.Sprintf(`"item":%q,"brand":%q`, productID(product), brandOf(product)))
}

func eventWithID(n int, key string, product int) workload.Event {
	return productEvent(n, key, "Item Shown", fmt.Sprintf(`"sku":%q`, productID(product)))
}

// views sends events at full speed, without the visitors on the site. The same views make the members of an audience
// in both rows, and each row has shoppers of its own.
func (c *catalog) views(audience membership.AudienceKey, event func(n int, key string, product int) workload.Event) func(*Row) error {
	return func(row *Row) error {
		row.Events = viewsPerProduct * len(c.prices)
		members := make(map[int]bool)
		send := c.in.sendingEvents(row.Events, func(n int) workload.Event {
			shopper, product := n/customerViews%shoppers, scattered(n, len(c.prices))
			if brandOf(product) == "brand-7" {
				members[shopper] = true
			}
			return event(n, fmt.Sprintf("%s-%d", audience, shopper), product)
		})
		if err := timed(row, send); err != nil {
			return err
		}
		c.in.members[audience] = len(members)
		return c.in.settle()
	}
}

// sendingEvents returns a step that sends n events at full speed, and waits until they are evaluated.
func (in *installation) sendingEvents(n int, event func(n int) workload.Event) func() error {
	return func() error {
		nc, err := in.connect("producer", 1)
		if err != nil {
			return err
		}
		producer, err := workload.Plain(nc)
		if err != nil {
			return err
		}
		before, err := node.Status(in.ctx, in.operator)
		if err != nil {
			return err
		}
		for i := range n {
			if err := producer.Send(in.ctx, event(i)); err != nil {
				return err
			}
		}
		if err := producer.Flush(in.ctx); err != nil {
			return err
		}
		return in.awaitStatus(func(s *node.ClusterStatus) error {
			if read := int(s.Total.Messages - before.Total.Messages); read < n || s.Total.Lag > 0 || s.Total.Rejected > 0 {
				return fmt.Errorf("%d of %d events were read, and %d rejected", read, n, s.Total.Rejected)
			}
			return nil
		})
	}
}

// customerView returns the customer and the product of the n-th view before the prices halve. Customer 0 has none,
// because an earlier row may have erased them.
func (c *catalog) customerView(n int) (key string, product int) {
	return workload.CustomerID(1 + n/customerViews), scattered(n, len(c.prices))
}

func (c *catalog) customerViewCount() int { return (c.in.Customers - 1) * customerViews }

// storeViewers lets the customers view products, has the nodes save them, and then halves some prices in the file.
func (c *catalog) storeViewers() error {
	in := c.in
	in.members[priceDrop] = 0
	view := in.sendingEvents(c.customerViewCount(), func(n int) workload.Event {
		key, product := c.customerView(n)
		return productEvent(n, key, "Item Viewed", fmt.Sprintf(`"sku":%q`, productID(product)))
	})
	halve := func() error { return c.reprice(func(price int) int { return price / 2 }) }
	return inOrder(in.deploying(priceDropAudience), in.settle, view, c.restart, halve)
}

// dropPrices lasts until every customer who has viewed one of those products has entered, and nobody else.
func (c *catalog) dropPrices(row *Row) error {
	in := c.in
	expected := &expectedEntries{pending: make(map[string]bool)}
	for n := range c.customerViewCount() {
		if key, product := c.customerView(n); isOnSale(product) {
			expected.pending[key] = true
		}
	}
	row.Entries = len(expected.pending)
	in.members[priceDrop] = row.Entries
	sub, err := in.operator.Subscribe(transitionsOf(priceDrop), func(m *nats.Msg) {
		if err := expected.receive(m.Data); err != nil {
			in.cancel(err)
		}
	})
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
	return timed(row, in.operator.Flush, c.runSync, in.until(expected.complete))
}

// expectedEntries are the users whom a load must make enter, each once.
type expectedEntries struct {
	mu      sync.Mutex
	pending map[string]bool
}

func (e *expectedEntries) receive(data []byte) error {
	var t struct{ Type, Key, Cause string }
	err := json.Unmarshal(data, &t)
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil || t.Type != "entered" || t.Cause != string(membership.CauseTraits) || !e.pending[t.Key] {
		return fmt.Errorf("%w: an unexpected transition arrived: %s", errInvalid, data)
	}
	delete(e.pending, t.Key)
	return nil
}

func (e *expectedEntries) complete() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.pending) > 0 {
		return fmt.Errorf("%d viewers have not entered", len(e.pending))
	}
	return nil
}
