// Package demo implements `usher demo`: a temporary node, a shop page with an inbox, the console, and
// simulated visitors.
//
// The page's clicks and the simulated visitors take the same paths as any site's events, and
// reminders are delivered by stored destinations over HTTP.
package demo

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/retry"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	partitions = 4
	stopMax    = 30 * time.Second
)

// Config configures a demo.
type Config struct {
	Shop   net.Listener // serves the shop page; the demo closes it
	Seed   uint64
	Kinds  control.Kinds // must include destinations and syncs
	Logger *slog.Logger
}

// Demo is a running demo.
type Demo struct {
	ShopURL, ConsoleURL, NATSURL string
	Tally                        *Tally

	seed     uint64
	node     *node.Node
	client   *usher.Client
	campaign campaign
	usage    usage
	closers  []func() error // in order of opening
}

// Start starts the node and serves the pages. The caller must call [Demo.Stop].
func Start(ctx context.Context, cfg Config) (*Demo, error) {
	d := &Demo{seed: cfg.Seed}
	if err := d.start(ctx, cfg); err != nil {
		return nil, errors.Join(err, d.Stop())
	}
	return d, nil
}

func (d *Demo) start(ctx context.Context, cfg Config) error {
	shop := &shopServer{listener: &listener.Listener{Listener: cfg.Shop}}
	defer func() { d.closers = append(d.closers, shop.close) }()
	dir, err := os.MkdirTemp("", "usher-demo-")
	if err != nil {
		return err
	}
	d.closers = append(d.closers, func() error { return os.RemoveAll(dir) })
	// Deliveries have a loopback address of their own, because the shop's may be public.
	mail := &inbox{simulated: d.campaign.remind}
	deliveries, err := d.listen()
	if err != nil {
		return err
	}
	deliveries.Serve(http.HandlerFunc(mail.receive))
	if err := d.startNode(ctx, cfg, dir, deliveries.URL()); err != nil {
		return err
	}
	operators, err := d.listen()
	if err != nil {
		return err
	}
	operators.Limit(partitions, listener.ConsoleShare)
	_, port, _ := net.SplitHostPort(operators.Addr().String()) // a TCP address has one
	backend := console.New(console.Config{
		Node: d.node, Log: slog.New(slog.DiscardHandler), Port: port, Gateway: shop.listener.LocalURL(),
		Open: true, OpenAdmin: true, Loopback: true,
	})
	d.closers = append(d.closers, func() error { backend.Close(); return nil })
	operators.Serve(d.usage.track(backend))
	d.ShopURL, d.ConsoleURL, d.NATSURL = shop.listener.URL(), operators.URL(), d.node.URL()
	return shop.serve(d, mail)
}

// listen opens a free loopback port.
func (d *Demo) listen() (*listener.Listener, error) {
	bound, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &listener.Listener{Listener: bound}
	d.closers = append(d.closers, l.Stop)
	return l, nil
}

func (d *Demo) startNode(ctx context.Context, cfg Config, dir, inboxURL string) error {
	documents, err := parseDocuments(cfg.Kinds, inboxURL)
	if err != nil {
		return err
	}
	var policy outbound.Policy
	if err := policy.AllowPrivateHost(inboxURL); err != nil {
		return err
	}
	sources, err := exportCustomers(filepath.Join(dir, "exports"))
	if err != nil {
		return err
	}
	d.node, err = node.Start(ctx, node.Config{
		Name:            "demo",
		Server:          embedded.Config{Data: filepath.Join(dir, "data"), Listen: "127.0.0.1:0", Elsewhere: listener.ConsoleShare + listener.GatewayShare},
		Installation:    bus.Installation{Partitions: partitions, Idle: audience.Millis(Idle.Milliseconds())},
		Documents:       documents,
		Kinds:           cfg.Kinds,
		OpenDestination: func(c preset.Config) (preset.Sender, error) { return catalog.Open(c, policy) },
		SyncEngine:      sources,
		Logger:          cfg.Logger,
		CheckpointEvery: time.Second, // lift reports read saved state
	})
	if err != nil {
		return err
	}
	d.closers = append(d.closers, d.stopNode)
	if err := d.node.AwaitReady(ctx); err != nil {
		return err
	}
	if _, err := d.node.Control().SetAddressIndex(ctx, control.Actor{}, []string{"email"}); err != nil {
		return err
	}
	if d.client, err = usher.Connect(d.node.URL()); err != nil {
		return err
	}
	d.closers = append(d.closers, func() error { d.client.Close(); return nil })
	d.Tally = NewTally(documents.Definitions...)
	return nil
}

// exportCustomers writes the file that shop.yaml syncs into a new directory, and returns that as a source.
func exportCustomers(dir string) (*traitsync.Catalog, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "customers.csv"), customersCSV(), 0o600); err != nil {
		return nil, err
	}
	sources := new(traitsync.Catalog)
	return sources, sources.AddDirectory("shop=" + dir)
}

func (d *Demo) stopNode() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopMax)
	defer cancel()
	return d.node.Stop(ctx)
}

// Stop stops everything and removes the data.
func (d *Demo) Stop() error {
	var err error
	for _, closer := range slices.Backward(d.closers) {
		err = errors.Join(err, closer())
	}
	d.closers = nil
	return err
}

// Play publishes the simulated visitors' events, and passes each transition to show from one
// goroutine. It returns nil once length has passed and neither page is in use, and otherwise
// the error or the cause of ctx that ended it.
func (d *Demo) Play(ctx context.Context, length time.Duration, show func(usher.Transition)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher, err := d.client.Watch(ctx, usher.AllAudiences)
	if err != nil {
		return err
	}
	defer watcher.Stop()
	publish := func(a Action) {
		if err := d.publish(ctx, a); err != nil {
			cancel(fmt.Errorf("publish for %s: %w", a.Key, err))
		}
	}
	var running sync.WaitGroup
	running.Go(func() { d.campaign.play(ctx, d.seed, publish) })
	running.Go(func() {
		shop, start := NewShop(d.seed), time.Now()
		for a := shop.Next(); retry.Sleep(ctx, time.Until(start.Add(a.At))) == nil; a = shop.Next() {
			publish(a)
		}
	})
	running.Go(func() {
		for t, err := range watcher.All() {
			if err == nil { // after an error, All continues only if a transition was dropped
				d.Tally.Received(t, time.Now())
				show(t)
			}
		}
	})
	d.usage.awaitUnused(ctx, length)
	err = context.Cause(ctx)
	cancel(nil)
	running.Wait()
	return err
}

func (d *Demo) publish(ctx context.Context, a Action) error {
	d.Tally.Published(a.Event.MessageID, time.Now())
	if a.Traits != nil {
		return d.client.UpdateTraits(ctx, a.Key, a.Traits)
	}
	return d.client.PublishAsync(ctx, a.Event)
}

// Idle is the demo's session timeout. It is short, so that sessions end during a demo.
const Idle = 8 * time.Second

//go:embed audiences/*.yaml
var audiences embed.FS

//go:embed attributes.yaml
var attributesText string

//go:embed campaign.yaml
var campaignText string

//go:embed shop.yaml
var shopText string

// Audiences returns the files of the shop's five example audiences, by name.
func Audiences() (map[string][]byte, error) {
	files := map[string][]byte{}
	names, err := fs.Glob(audiences, "audiences/*.yaml")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if files[name], err = audiences.ReadFile(name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// parseDocuments returns everything that the demo applies, with its destinations aimed at the inbox.
func parseDocuments(kinds control.Kinds, inboxURL string) (*control.Documents, error) {
	files, err := Audiences()
	if err != nil {
		return nil, err
	}
	files["attributes.yaml"] = []byte(attributesText)
	files["shop.yaml"] = []byte(shopText)
	files["campaign.yaml"] = []byte(strings.ReplaceAll(campaignText, "INBOX_URL", inboxURL))
	return kinds.Parse(files)
}

// unusedMin is how long both pages must have been closed before the demo ends. It covers a reload.
const unusedMin = 5 * time.Second

// usage tracks whether the shop or the console is open in a browser. Both pages hold an event stream.
type usage struct {
	mu       sync.Mutex
	requests int       // in progress
	last     time.Time // when the latest one ended
}

// track counts the requests to a handler as use.
func (u *usage) track(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.add(1)
		defer u.add(-1)
		next.ServeHTTP(w, r)
	})
}

func (u *usage) add(requests int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.requests, u.last = u.requests+requests, time.Now()
}

func (u *usage) active() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.requests > 0 || time.Since(u.last) < unusedMin
}

// awaitUnused returns when length has passed and the pages are not in use, or when ctx ends.
func (u *usage) awaitUnused(ctx context.Context, length time.Duration) {
	for pause := length; retry.Sleep(ctx, pause) == nil && u.active(); {
		pause = time.Second
	}
}
