package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	workerGroup = "destination: chaos\nto: workers\nack_wait: 3s\n"
	// With this variable, the test binary is a worker. Its arguments are the servers' URLs and a file.
	workerVariable = "CHAOS_WORKER"
)

// pipeline is the path of a team that already has its events in a stream: the stream SHOP of their own account,
// two forwarders, and a group of three workers.
type pipeline struct {
	in                  *installation
	stream              jetstream.Stream
	forwarders, workers []*program.Program
	handled             string // the file to which all workers append the ids of their transitions
}

// addShopAccount adds the team's account to the shipped ones.
func addShopAccount(_, text string) string {
	const shop = "  SHOP { jetstream: enabled, users: [{user: shop, password: shop}] }\n"
	return strings.Replace(text, "\naccounts {\n", "\naccounts {\n"+shop, 1)
}

func (in *installation) startPipeline() *pipeline {
	t, dir := in.t, in.t.TempDir()
	p := &pipeline{in: in, handled: filepath.Join(dir, "handled")}
	js, err := jetstream.New(in.servers.Connect(t, "shop"))
	testutil.Must(t, err)
	in.await("the team's stream exists", func() (err error) {
		config := jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"events.*"}, Replicas: 3}
		p.stream, err = js.CreateStream(t.Context(), config)
		return err
	})
	file := filepath.Join(dir, "group.yaml")
	testutil.Must(t, os.WriteFile(file, []byte(workerGroup), 0o600))
	if apply := p.usher("operator", "apply", "--yes", file); apply.End(t) != 0 {
		t.Fatalf("apply: %s", apply.Err)
	}
	p.forwarders = []*program.Program{p.startForwarder(), p.startForwarder()}
	p.workers = []*program.Program{p.startWorker(), p.startWorker(), p.startWorker()}
	return p
}

func (p *pipeline) usher(role string, args ...string) *program.Program {
	path, err := binary()
	testutil.Must(p.in.t, err)
	args = append(args, "--nats", p.in.servers.URL(), "--user", role, "--password", role)
	return program.Start(p.in.t, exec.Command(path, args...))
}

func (p *pipeline) startForwarder() *program.Program {
	forwarder := p.usher("producer", "forward", "SHOP", "--source-user", "shop", "--source-password", "shop")
	forwarder.Await(p.in.t, forwarder.Err, "forwarding SHOP")
	return forwarder
}

func (p *pipeline) startWorker() *program.Program {
	cmd := exec.Command(os.Args[0], p.in.servers.URL(), p.handled)
	cmd.Env = append(os.Environ(), workerVariable+"=1")
	return program.Start(p.in.t, cmd)
}

// work is a worker's process. Appends are atomic, so the file has the order across all workers.
func work(url, path string) error {
	handled, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	client, err := usher.Connect(url, usher.WithUser("subscriber", "subscriber"))
	if err != nil {
		return err
	}
	return client.Work(context.Background(), "chaos", func(_ context.Context, t usher.Transition) error {
		_, err := fmt.Fprintln(handled, t.ID())
		return err
	}, usher.WithWorkers(4))
}

// killInPipeline kills the sending node, a worker, the active forwarder and a server in turn, and replaces each.
func (in *installation) killInPipeline() {
	p := in.pipeline
	switch in.faults % 4 {
	case 1:
		var programs []*program.Program
		for _, n := range in.nodes {
			programs = append(programs, n.Program)
		}
		n := in.nodes[p.lastToLog(programs, "serving the worker group")]
		in.say("kill %s, which sends", n.name)
		n.die()
		n.start()
		in.awaitServing()
	case 2:
		i := in.random.IntN(len(p.workers))
		in.say("kill worker %d", i+1)
		p.workers[i].Kill(in.t)
		p.workers[i] = p.startWorker()
	case 3:
		i := p.lastToLog(p.forwarders, "this forwarder is active")
		in.say("kill forwarder %d, which is active", i+1)
		p.forwarders[i].Kill(in.t)
		p.forwarders[i] = p.startForwarder()
	default:
		in.killServer()
	}
	p.awaitForwarded()
	p.awaitHandled() // so that the next fault interrupts a working pipeline
}

// lastToLog returns the index of the program that has logged a message most recently.
func (p *pipeline) lastToLog(programs []*program.Program, message string) (index int) {
	p.in.await("a process logs: "+message, func() error {
		latest := ""
		for i, candidate := range programs {
			for line := range strings.Lines(candidate.Err.String()) {
				if strings.Contains(line, message) && line > latest { // a line begins with its time
					index, latest = i, line
				}
			}
		}
		if latest == "" {
			return errors.New("none has")
		}
		return nil
	})
	return index
}

func (p *pipeline) awaitForwarded() {
	p.in.await("the stream is forwarded", func() error {
		ctx, cancel := context.WithTimeout(p.in.t.Context(), attemptMax)
		defer cancel()
		durable, err := p.stream.Consumer(ctx, "usher-forward")
		if err != nil {
			return err
		}
		if info := durable.CachedInfo(); info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%d are left, %d unacknowledged\n%s\n%s",
				info.NumPending, info.NumAckPending, p.forwarders[0].Err, p.forwarders[1].Err)
		}
		return nil
	})
}

// awaitHandled waits until the workers have handled the transitions that are stored now. It returns those in their
// stored order, and the line on which each id first appears.
func (p *pipeline) awaitHandled() (stored []usher.Transition, first map[string]int) {
	for _, body := range p.in.consumer.received() {
		var t usher.Transition
		testutil.Must(p.in.t, json.Unmarshal(body, &t))
		stored = append(stored, t)
	}
	p.in.await("the workers have handled every transition", func() error {
		text, err := os.ReadFile(p.handled)
		first = make(map[string]int)
		for i, id := range slices.Backward(strings.Fields(string(text))) {
			first[id] = i + 1
		}
		for _, t := range stored {
			if first[t.ID()] == 0 {
				return fmt.Errorf("got %d of %d, without %+v", len(first), len(stored), t)
			}
		}
		return err
	})
	return stored, first
}

// judge requires that each user's transitions were first handled in their stored order.
func (p *pipeline) judge() {
	stored, first := p.awaitHandled()
	previous := make(map[usher.UserKey]int)
	for _, t := range stored {
		line := first[t.ID()]
		if line < previous[t.Key] {
			p.in.t.Errorf("got %+v on line %d, want it after the user's previous one on line %d", t, line, previous[t.Key])
		}
		previous[t.Key] = line
	}
	if len(first) != len(stored) {
		p.in.t.Errorf("the workers got %d different transitions, want %d", len(first), len(stored))
	}
	for _, process := range slices.Concat(p.forwarders, p.workers) {
		if !process.Running() {
			p.in.t.Errorf("%q ended by itself:\n%s", process.Cmd.Args, tail(process.Err.String()))
		}
	}
	p.in.say("the workers handled %d transitions of %d keys", len(first), len(previous))
}
