//go:build databases

package accounts

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/logend"
)

var shopLog = flag.String("traffic.shop", "", "recorded events with product_id, brand, category and price; empty is a small generated log")

// pairedRules are each applied twice: with @ removed, to read the event, and with product_id. in its place, to read the row.
func pairedRules() map[string]string {
	return map[string]string{
		"count":    "{event: Product Viewed, where: {@brand: apple}, count: 2}",
		"neq":      "{event: Product Viewed, where: {@brand: {neq: samsung}}, count: 3}",
		"sum":      "{sum: @price, of: Product Viewed, gte: 1000}",
		"distinct": "{distinct: @category, of: Product Viewed, gte: 2}",
		"per":      "{event: Product Viewed, per: @brand, count: 3}",
		"last":     "{last: @brand, of: Product Viewed, eq: samsung}",
		"ref": "{sequence: [{as: first, event: Product Viewed}, " +
			"{event: Product Viewed, where: {@brand: {ref: first.@brand}, @price: {lt: {ref: first.@price}}}}]}",
	}
}

// The events of the log carry their product's columns. A rule that reads them from the model must therefore decide
// exactly as one that reads them from the event.
func TestRulesOnRowsAgreeWithRulesOnEvents(t *testing.T) {
	t.Parallel()
	log := *shopLog
	if log == "" {
		log = generateShopLog(t)
	}
	binary, err := program.Build("github.com/usher-audiences/usher/cmd/usher")
	testutil.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(binary)) })

	s := startService(t, catalogGuide, "goods")
	products := s.createProducts(log)
	rules := "- {model: product, id: product_id}\n- {sync: goods, model: product, connection: shop, table: goods, key: product_id}\n"
	for name, when := range pairedRules() {
		rules += fmt.Sprintf("- {audience: %s-event, when: %s}\n", name, strings.ReplaceAll(when, "@", ""))
		rules += fmt.Sprintf("- {audience: %s-row, when: %s}\n", name, strings.ReplaceAll(when, "@", "product_id."))
	}
	s.apply(rules)
	s.sync()
	output, err := exec.CommandContext(t.Context(), binary, "replay", log, "--shift-to-now", "--speed", "max", "--nats", s.url).CombinedOutput()
	if err != nil {
		t.Fatalf("usher replay: %v\n%s", err, output)
	}
	t.Logf("%d products; %s", products, output)

	transitions := s.allTransitions()
	for _, name := range slices.Sorted(maps.Keys(pairedRules())) {
		want, got := transitions[name+"-event"], transitions[name+"-row"]
		members := 0
		for _, transition := range want {
			if strings.HasSuffix(transition, string(usher.Entered)) {
				members++
			} else {
				members--
			}
		}
		t.Logf("%s: %d transitions, %d members", name, len(want), members)
		if members == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got %d transitions by the row, want the %d by the event, and members (%d)", name, len(got), len(want), members)
		}
	}
}

// shopProduct is a product as the events of a log describe it. A missing value is nil.
type shopProduct struct {
	ID       string   `json:"product_id"`
	Brand    *string  `json:"brand,omitempty"`
	Category *string  `json:"category,omitempty"`
	Price    *float64 `json:"price,omitempty"`
}

// createProducts fills the table goods with the products of a log, and returns their number.
func (s *service) createProducts(log string) int {
	s.t.Helper()
	file, err := os.Open(log)
	testutil.Must(s.t, err)
	defer func() { _ = file.Close() }()
	var events io.Reader = file
	if strings.HasSuffix(log, ".gz") {
		events, err = gzip.NewReader(file)
		testutil.Must(s.t, err)
	}
	products := make(map[string]shopProduct)
	for decoder := json.NewDecoder(events); decoder.More(); {
		var event struct{ Properties shopProduct }
		testutil.Must(s.t, decoder.Decode(&event))
		products[event.Properties.ID] = event.Properties
	}
	rows, err := json.Marshal(slices.Collect(maps.Values(products)))
	testutil.Must(s.t, err)
	s.exec("CREATE TABLE goods AS SELECT * FROM json_to_recordset('" + strings.ReplaceAll(string(rows), "'", "''") +
		"') AS p(product_id bigint, brand text, category text, price numeric)")
	return len(products)
}

// generateShopLog writes the views of 100 users. Some products lack a brand or a category.
func generateShopLog(t *testing.T) string {
	t.Helper()
	brands := []*string{new("apple"), new("samsung"), new("acme"), nil}
	categories := []*string{new("phones"), new("shoes"), nil}
	random, start := rand.New(rand.NewPCG(1, 2)), time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	var log []byte
	for i := range 600 {
		n := random.IntN(60)
		product := shopProduct{ID: fmt.Sprint(1000 + n), Brand: brands[n%4], Category: categories[n%3], Price: new(float64(n)*7 + 0.25)}
		line, err := json.Marshal(map[string]any{
			"type": "track", "event": "Product Viewed", "messageId": fmt.Sprint("m", i), "userId": fmt.Sprint("u", random.IntN(100)),
			"timestamp": start.Add(time.Duration(i) * time.Second), "properties": product,
		})
		testutil.Must(t, err)
		log = fmt.Appendf(log, "%s\n", line)
	}
	path := filepath.Join(t.TempDir(), "shop.jsonl")
	testutil.Must(t, os.WriteFile(path, log, 0o600))
	return path
}

// allTransitions waits until the logs are evaluated, and returns each audience's transitions as their key, time and
// type, sorted.
func (s *service) allTransitions() map[string][]string {
	s.t.Helper()
	conn := s.node.Conn()
	testutil.Eventually(s.t, func() error {
		m, err := conn.NATS().Request(logend.Subject, []byte("{}"), testutil.Timeout)
		if err != nil {
			return err
		}
		var response logend.Response
		if err := json.Unmarshal(m.Data, &response); err != nil || !response.Stored {
			return errors.Join(err, errors.New("the logs are not evaluated yet"))
		}
		return nil
	})
	all := make(map[string][]string)
	testutil.Must(s.t, conn.Scan(s.t.Context(), subject.StreamTransitions, bus.Range{}, func(m *jetstream.RawStreamMsg) error {
		name, _, isTransition := subject.ParseTransition(m.Subject)
		if !isTransition {
			return nil
		}
		var transition usher.Transition
		err := json.Unmarshal(m.Data, &transition)
		all[name] = append(all[name], fmt.Sprintf("%s %d %s", transition.Key, transition.At.UnixMilli(), transition.Type))
		return err
	}))
	for _, transitions := range all {
		slices.Sort(transitions)
	}
	return all
}
