// Package demo implements `usher demo`: a temporary cluster, a shop page with an inbox, the console, and
// simulated visitors.
//
// The demo's own process runs a NATS server, the shop with its event gateway, and the simulated visitors. Each
// node is a child process, which the shop page can kill. The page's clicks and the simulated visitors take the
// same paths as any site's events, and reminders are delivered by stored destinations over HTTP.
package demo

import (
	"context"
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"io"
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
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/listener"
)

// partitions gives each of the first nodes two.
const partitions = 6

// Config configures a demo.
type Config struct {
	Shop net.Listener // serves the shop page; the demo closes it
	Seed uint64
	Log  io.Writer // gets the errors of the NATS server and the nodes
}

// Demo is a running demo.
type Demo struct {
	ShopURL, ConsoleURL, NATSURL string
	Tally                        *Tally

	seed     uint64
	cluster  *cluster
	conn     *bus.Conn // of the shop's gateway
	client   *usher.Client
	campaign campaign
	usage    usage
	closers  []func() error // in order of opening
}

// Start starts the cluster and serves the pages. The caller must call [Demo.Stop].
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
	exports := filepath.Join(dir, "exports")
	if err := exportTables(exports); err != nil {
		return err
	}
	if err := d.startServer(filepath.Join(dir, "data"), cfg.Log); err != nil {
		return err
	}
	// Deliveries have a loopback address of their own, because the shop's may be public.
	mail := &inbox{simulated: d.campaign.remind}
	deliveries, err := d.listen()
	if err != nil {
		return err
	}
	deliveries.Serve(http.HandlerFunc(mail.receive))
	operators, err := d.listen()
	if err != nil {
		return err
	}
	_, consolePort, _ := net.SplitHostPort(operators.Addr().String()) // a TCP address has one
	d.cluster = &cluster{log: cfg.Log, spec: nodeSpec{
		NATSURL: d.NATSURL, InboxURL: deliveries.URL(), GatewayURL: shop.listener.LocalURL(), Exports: exports,
		SecretsKey: rand.Text() + rand.Text(), ConsolePort: consolePort, CSRF: rand.Text(),
	}}
	d.closers = append(d.closers, d.cluster.close)
	if err := d.cluster.start(ctx); err != nil {
		return err
	}
	if err := d.connect(ctx); err != nil {
		return err
	}
	operators.Limit(partitions, listener.ConsoleShare)
	operators.Serve(d.usage.track(consoleProxy(d.cluster)))
	d.ShopURL, d.ConsoleURL = shop.listener.URL(), operators.URL()
	return shop.serve(d, mail)
}

// listen opens a free loopback port until the demo stops.
func (d *Demo) listen() (*listener.Listener, error) {
	l, err := listenOnLoopback()
	if err == nil {
		d.closers = append(d.closers, l.Stop)
	}
	return l, err
}

func listenOnLoopback() (*listener.Listener, error) {
	bound, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return &listener.Listener{Listener: bound}, nil
}

// startServer starts the NATS server, which holds everything that survives a node.
func (d *Demo) startServer(data string, log io.Writer) error {
	server, err := embedded.Start(embedded.Config{
		Data: data, Listen: "127.0.0.1:0", Partitions: partitions,
		Elsewhere: listener.ConsoleShare + listener.GatewayShare, Logger: errorLogger(log),
	})
	if err != nil {
		return err
	}
	d.closers = append(d.closers, server.Shutdown)
	d.NATSURL = server.ClientURL()
	return nil
}

func errorLogger(to io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{Level: slog.LevelError}))
}

// connect opens the connections of the shop and of the simulated visitors, and starts the tally.
func (d *Demo) connect(ctx context.Context) error {
	documents, err := parseDocuments(d.cluster.spec.InboxURL)
	if err != nil {
		return err
	}
	d.Tally = NewTally(documents.Definitions...)
	if d.conn, err = bus.Connect(ctx, bus.Config{URL: d.NATSURL}); err != nil {
		return err
	}
	d.closers = append(d.closers, func() error { d.conn.Close(); return nil })
	if d.client, err = usher.Connect(d.NATSURL); err != nil {
		return err
	}
	d.closers = append(d.closers, func() error { d.client.Close(); return nil })
	return nil
}

// exportTables writes the files that shop.yaml syncs into a new directory.
func exportTables(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := exportProducts(dir, nil); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "customers.csv"), customersCSV(), 0o600)
}

// Nodes returns the number of running nodes.
func (d *Demo) Nodes() int { return len(d.cluster.pids()) }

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
func parseDocuments(inboxURL string) (*control.Documents, error) {
	files, err := Audiences()
	if err != nil {
		return nil, err
	}
	files["attributes.yaml"] = []byte(attributesText)
	files["shop.yaml"] = []byte(shopText)
	files["campaign.yaml"] = []byte(strings.ReplaceAll(campaignText, "INBOX_URL", inboxURL))
	return nodeconfig.Kinds().Parse(files)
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
