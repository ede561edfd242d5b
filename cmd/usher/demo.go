package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cmd/usher/demo"
	webconsole "github.com/usher-audiences/usher/internal/console"
	"github.com/usher-audiences/usher/internal/listener"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

type demoFlags struct {
	length time.Duration
	seed   uint64
	plain  bool
	http   string
}

func newDemo(con *console) *cobra.Command {
	var flags demoFlags
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a demo shop with simulated visitors",
		Long: `Run a temporary node with five audiences and simulated visitors, and show their
transitions. All data is removed on exit.

The demo prints two addresses: a shop where your clicks are real events, and the
console. It keeps running while the shop is open. Sessions time out after 8
seconds, so that you can watch them end.

In a terminal, press q to quit. Otherwise it prints one line per transition.`,
		Example: `  usher demo
  usher demo --for 5m --seed 7
  usher demo --for 20s | grep exited`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flags.length <= 0 {
				return usagef("--for %v: expected a positive duration", flags.length)
			}
			return runDemo(cmd.Context(), con, flags)
		},
	}
	f := cmd.Flags()
	f.DurationVar(&flags.length, "for", time.Minute, "how long to run")
	f.Uint64Var(&flags.seed, "seed", 1, "random seed of the simulated visitors")
	f.BoolVar(&flags.plain, "plain", false, "print plain lines, even in a terminal")
	f.StringVar(&flags.http, "http", "127.0.0.1:0", "`ADDRESS` of the shop; port 0 picks a free port")
	return cmd
}

// demoPartitions is enough for what two cores do beside a terminal.
const demoPartitions = 4

func runDemo(ctx context.Context, con *console, flags demoFlags) (err error) {
	dir, err := os.MkdirTemp("", "usher-demo-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	d := &demonstration{con: con, flags: flags, tally: newTally()}
	if err := d.start(ctx, dir); err != nil {
		return errors.Join(err, d.stop())
	}
	err = d.show(ctx)
	stopErr := d.stop()
	d.tally.summary(con, flags.seed)
	return errors.Join(stopErr, err)
}

// demonstration is one run of the demo.
type demonstration struct {
	con    *console
	flags  demoFlags
	tally  *tally
	node   *node.Node
	client *usher.Client
	shop   *shop
	desk   *listener.Listener // the console's
	looks  *webconsole.Console
}

func (d *demonstration) start(ctx context.Context, dir string) error {
	audiences, err := d.audiences()
	if err != nil {
		return err
	}
	d.node, err = node.Start(ctx, node.Config{
		Name:         "demo",
		Server:       embedded.Config{Data: dir, Listen: "127.0.0.1:0", Elsewhere: listener.ConsoleShare + listener.GatewayShare},
		Installation: bus.Installation{Partitions: demoPartitions, Idle: audience.Millis(demo.Idle.Milliseconds())},
		Audiences:    audiences,
		Kinds:        resourceKinds(),
		Logger:       slog.New(slog.NewTextHandler(d.con.err, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	if err := d.node.AwaitReady(ctx); err != nil {
		return err
	}
	if d.client, err = usher.Connect(d.node.URL()); err != nil {
		return err
	}
	if d.desk, err = listen("http", "127.0.0.1:0"); err != nil {
		return err
	}
	d.desk.Limit(demoPartitions, listener.ConsoleShare)
	if d.shop, err = openShop(d.flags.http, d.node, d.desk.URL()); err != nil {
		return err
	}
	console := deskOf(d.node, slog.New(slog.DiscardHandler), d.desk, true)
	console.Loopback = true
	d.looks = webconsole.New(console)
	d.desk.Serve(d.looks)
	return nil
}

func (d *demonstration) audiences() ([]*audience.Definition, error) {
	files, err := demo.Audiences()
	if err != nil {
		return nil, err
	}
	var definitions []*audience.Definition
	for name, text := range files {
		parsed, err := rules.Parse(name, text)
		if err != nil {
			return nil, err
		}
		definitions = append(definitions, parsed...)
	}
	for _, definition := range definitions {
		d.tally.introduce(definition)
	}
	attributes, err := rules.Parse("attributes.yaml", demo.Attributes())
	return append(definitions, attributes...), err
}

// show plays the shop and shows what comes of it, until the time is over or
// somebody ends it.
func (d *demonstration) show(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher, err := d.client.Watch(ctx, usher.AllAudiences)
	if err != nil {
		return err
	}
	defer watcher.Stop()
	var view demoView = &plainView{con: d.con}
	if d.con.outTerminal && !d.flags.plain {
		view = newTerminalView(d.con, d.tally, d.flags.length, demoPages{d.shop.url, d.desk.URL()}, cancel)
	} else {
		d.con.say("usher demo: 5 audiences, NATS at %s, seed %d, for %v", d.node.URL(), d.flags.seed, d.flags.length)
		d.con.say("shop: %s", d.shop.url)
		d.con.say("console: %s", d.desk.URL())
	}
	var running sync.WaitGroup
	running.Go(func() { d.end(ctx, cancel) })
	running.Go(func() { d.play(ctx, cancel) })
	running.Go(func() { d.listen(watcher, view) })
	err = view.run(ctx)
	cancel(errDemoOver) // the view was closed
	running.Wait()
	if err != nil {
		return err
	}
	if cause := context.Cause(ctx); !errors.Is(cause, errDemoOver) {
		return cause
	}
	return nil
}

// end ends the demo when its time is over and nobody is in the shop.
func (d *demonstration) end(ctx context.Context, cancel context.CancelCauseFunc) {
	over := time.NewTimer(d.flags.length)
	defer over.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-over.C:
		}
		if !d.shop.visited() {
			cancel(errDemoOver)
			return
		}
		over.Reset(time.Second)
	}
}

// errDemoOver is the cause of a demo's ordinary end.
var errDemoOver = errors.New("the demo has ended")

// play publishes the shop's actions when they are due.
func (d *demonstration) play(ctx context.Context, cancel context.CancelCauseFunc) {
	shop := demo.NewShop(d.flags.seed)
	d.tally.begin()
	start := time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		action := shop.Next()
		timer.Reset(time.Until(start.Add(action.At)))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if err := d.publish(ctx, action); err != nil && ctx.Err() == nil {
			cancel(fmt.Errorf("publish for %s: %w", action.Key, err))
		}
	}
}

func (d *demonstration) publish(ctx context.Context, a demo.Action) error {
	d.tally.published(a.Event.MessageID, time.Now())
	if a.Traits != nil {
		return d.client.UpdateTraits(ctx, a.Key, a.Traits)
	}
	return d.client.PublishAsync(ctx, a.Event)
}

// listen counts each transition and shows it.
func (d *demonstration) listen(w *usher.Watcher, view demoView) {
	for t, err := range w.All() {
		if err != nil {
			continue // All goes on only where a transition was dropped
		}
		d.tally.transition(t, time.Now())
		view.transition(t)
	}
}

func (d *demonstration) stop() error {
	var err error
	if d.looks != nil {
		d.looks.Close()
	}
	if d.desk != nil {
		err = d.desk.Stop()
	}
	if d.shop != nil {
		err = errors.Join(err, d.shop.close())
	}
	if d.client != nil {
		d.client.Close()
	}
	if d.node == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	return errors.Join(err, d.node.Stop(ctx))
}

// demoView shows transitions as they come.
type demoView interface {
	// transition is called from one goroutine.
	transition(usher.Transition)
	// run shows until ctx ends or somebody closes the view.
	run(ctx context.Context) error
}

// plainView prints one line a transition.
type plainView struct{ con *console }

func (p *plainView) transition(t usher.Transition) { p.con.print("%s", line(t)) }

func (p *plainView) run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}
