//go:build network && linux

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	customerEvery = 200 * time.Millisecond
	customersMax  = 3000

	roamingGateway = "http://127.0.0.1:8080" // it knows all servers
	pinnedGateway  = "http://127.0.0.1:8090" // it knows only the victim's
)

// shop is a cluster with its clients, which all start on the victim's server.
type shop struct {
	*cluster
	model *model

	producer, subscriber *usher.Client
	watcher              *usher.Watcher
	watchCommand         *program.Program
	gateways             []*program.Program
	writeKey             string
	// bystander is a subscriber on a healthy host's server.
	bystander *usher.Client

	stopCustomers func()
	arrived       atomic.Int64 // counts the customers
	sent          sync.Map     // the ids of the acknowledged events
	keys          int          // counts the keys that newKeys has tried
}

func openShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{cluster: startCluster(t, receiverAddress), model: newModel(t)}
	s.operate("apply", "--yes", "--count=false", "../testdata/kill.yaml", s.write("campaign.yaml", campaign(s.model.URL)))
	s.writeKey = strings.TrimSpace(s.operate("keys", "create", "shop"))
	s.bystander = s.connect("clients/subscriber", s.healthy[0], s.healthy[1])
	s.awaitServing(s.bystander.Conn())

	filter(t, "ip daddr != "+s.victim.address+" "+refuseClients)
	s.producer = s.connect("clients/producer", s.hosts...)
	s.subscriber = s.connect("clients/subscriber", s.hosts...)
	var err error
	s.watcher, err = s.connect("clients/subscriber", s.hosts...).Watch(t.Context(), "cart")
	testutil.Must(t, err)
	s.watchCommand = s.start(nil, "watch", "cart", "--config", s.folder("clients/subscriber"))
	s.watchCommand.Await(t, s.watchCommand.Err, "watching")
	s.startGateway(roamingGateway, s.hosts...)
	s.startGateway(pinnedGateway, s.victim)
	filter(t)

	s.startCustomers()
	return s
}

func (s *shop) write(name, text string) string {
	path := filepath.Join(s.t.TempDir(), name)
	testutil.Must(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *shop) startGateway(url string, hosts ...*host) {
	p := s.start(nil, "gateway", "--config", s.folder("clients/gateway"), "--listen", strings.TrimPrefix(url, "http://"), "--nats", natsURLs(hosts...))
	p.Await(s.t, p.Err, "gateway is ready")
	s.gateways = append(s.gateways, p)
}

// route stores an event through one of the clients.
type route func(context.Context, usher.Event) error

func (s *shop) throughGateway(ctx context.Context, e usher.Event) error {
	body, err := json.Marshal(map[string]any{"userId": e.UserID, "event": e.Event, "messageId": e.MessageID, "properties": e.Properties})
	if err == nil {
		_, err = request(ctx, http.MethodPost, roamingGateway+"/v1/track", s.writeKey, string(body))
	}
	return err
}

// send repeats an event until it is acknowledged.
func (s *shop) send(through route, key, name string) error {
	e := usher.Event{UserID: key, Event: name, MessageID: key + " " + name, Properties: map[string]any{"price": 800, "brand": "apple"}}
	if err := s.poll(func(ctx context.Context) error { return through(ctx, e) }); err != nil {
		return fmt.Errorf("send %s: %w", e.MessageID, err)
	}
	s.sent.Store(e.MessageID, true)
	return nil
}

// visit is one customer's session. It ends with a checkout, or with its order.
func (s *shop) visit(through route, key string, pays bool) error {
	if err := s.send(through, key, "Product Viewed"); err != nil {
		return err
	}
	s.model.checkingOut(key, pays)
	if err := s.send(through, key, "Checkout Started"); err != nil || !pays {
		return err
	}
	defer s.model.paid(key)
	return s.send(through, key, "Order Completed")
}

// startCustomers lets customers arrive at a steady rate, whatever the cluster does.
func (s *shop) startCustomers() {
	var visits sync.WaitGroup
	routes := []route{s.producer.Publish, s.throughGateway}
	stop := retry.Every(customerEvery, func(time.Time) {
		arrived := s.arrived.Add(1)
		if arrived > customersMax {
			return
		}
		key, through, pays := fmt.Sprint("customer", arrived), routes[arrived%2], arrived%3 == 0
		visits.Go(func() {
			if err := s.visit(through, key, pays); err != nil && s.t.Context().Err() == nil {
				s.t.Error(err)
			}
		})
	})
	s.stopCustomers = func() {
		stop()
		visits.Wait()
	}
	s.t.Cleanup(s.stopCustomers)
}

// newKeys returns an unused key of each partition.
func (s *shop) newKeys() []string {
	keys := make([]string, partitions)
	for slices.Contains(keys, "") {
		s.keys++
		key := fmt.Sprint("probe", s.keys)
		keys[subject.Partition(subject.Token(key), partitions)] = key
	}
	return keys
}
