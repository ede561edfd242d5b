//go:build languages

package pipeline

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source/forward"
	"github.com/usher-audiences/usher/internal/testutil"
)

// operations returns what a seed draws from. Each returns once every process runs again.
func operations() map[string]func(*installation) {
	return map[string]func(*installation){
		"restart-servers":    func(in *installation) { in.restartServers(syscall.SIGTERM) },
		"lame-duck":          func(in *installation) { in.restartServers(syscall.SIGUSR2) },
		"restart-nodes":      func(in *installation) { in.restart(in.nodes) },
		"long-jobs":          (*installation).restartNodesDuringLongJobs,
		"restart-forwarders": func(in *installation) { in.restart(in.forwarders) },
		"restart-workers":    func(in *installation) { in.restart(in.workers) },
		"stream-leaders":     (*installation).changeStreamLeaders,
		"consumer-leaders":   (*installation).changeConsumerLeaders,
		"edit":               (*installation).editGroup,
		"redrive":            (*installation).redriveBesideEvents,
		"change-mapping":     (*installation).changeMapping,
		"add-subject":        (*installation).addSubject,
		"replay":             (*installation).replay,
		"delete-consumer":    (*installation).deleteConsumer,
		"recreate-stream":    (*installation).recreateStream,
		"cut-node":           func(in *installation) { in.cut(mostActive(in.nodes)) },
		"cut-forwarder":      func(in *installation) { in.cut(mostActive(in.forwarders)) },
		"cut-worker":         func(in *installation) { in.cut(in.shuffled(in.workers)[0]) },
		"kill-node":          func(in *installation) { in.kill(mostActive(in.nodes)) },
		"kill-forwarder":     func(in *installation) { in.kill(mostActive(in.forwarders)) },
		"kill-worker":        func(in *installation) { in.kill(in.shuffled(in.workers)[0]) },
		"kill-server":        (*installation).killServer,
	}
}

// mostActive returns the node that hands out the transitions, or the forwarder that forwards.
func mostActive(processes []*process) *process {
	return slices.MaxFunc(processes, func(a, b *process) int { return cmp.Compare(a.lastActive(), b.lastActive()) })
}

func (in *installation) shuffled(processes []*process) (shuffled []*process) {
	for _, i := range in.random.Perm(len(processes)) {
		shuffled = append(shuffled, processes[i])
	}
	return shuffled
}

func (in *installation) restart(processes []*process) {
	for _, p := range in.shuffled(processes) {
		p.restart()
	}
}

// restartNodesDuringLongJobs has jobs outlast ack_wait, and the time for which a stopping node keeps them.
func (in *installation) restartNodesDuringLongJobs() {
	var events []event
	for range 3 {
		events = append(events, in.producer.write(in.newUser(), job{takes: between(in.random, 10*time.Second, 25*time.Second)}))
	}
	for _, e := range events {
		in.awaitRuns(e, 1)
	}
	first := mostActive(in.nodes)
	first.restart()
	for _, p := range in.nodes {
		if p != first {
			p.restart()
		}
	}
	// A stopping worker would interrupt them.
	in.await("the long jobs have ended", func() error {
		for _, r := range in.ledger.read().runs {
			if r.result == running && slices.ContainsFunc(events, r.handles) {
				return fmt.Errorf("%v", r)
			}
		}
		return nil
	})
}

// restartServers restarts each server once the others are healthy. SIGUSR2 begins the lame duck mode.
func (in *installation) restartServers(signal syscall.Signal) {
	for _, i := range in.random.Perm(in.servers.Len()) {
		server := in.servers.Server(i)
		in.say("stop server%d", i+1)
		testutil.Must(in.t, syscall.Kill(server.Pid(), signal))
		in.await("the server has stopped", func() error {
			if server.Running() {
				return errors.New("it runs")
			}
			return nil
		})
		in.startServer(i)
	}
}

func (in *installation) startServer(i int) {
	in.say("start server%d", i+1)
	in.servers.Server(i).Start()
	in.servers.AwaitReady(in.t)
}

func (in *installation) killServer() {
	i := in.random.IntN(in.servers.Len())
	clients := slices.DeleteFunc(in.processes(), func(p *process) bool { return !p.connectedTo(i) })
	killed := in.ledger.now()
	in.servers.Server(i).Kill()
	var names []string
	for _, p := range clients {
		in.ledger.addOutage(p.name, killed)
		names = append(names, p.name)
	}
	in.say("killed server%d, which cuts off %v", i+1, names)
	in.pause(between(in.random, 0, 2*time.Second))
	in.startServer(i)
}

func (in *installation) kill(p *process) {
	in.say("kill %s", p.name)
	killed := in.ledger.now()
	p.Kill(in.t)
	in.ledger.addOutage(p.name, killed)
	in.pause(between(in.random, 0, 2*time.Second))
	in.say("start %s", p.name)
	p.start()
}

// cut stalls or closes a process's connections, for less or more than a lease, a pin or the ack wait lasts.
func (in *installation) cut(p *process) {
	from := in.ledger.now()
	if in.random.IntN(2) == 0 {
		in.say("stall the link of %s", p.name)
		p.link.Cut()
	} else {
		in.say("close the link of %s", p.name)
		p.link.Refuse()
	}
	in.pause(between(in.random, time.Second/2, ackWait+2*time.Second))
	p.link.Heal()
	in.ledger.addOutage(p.name, from)
	in.say("restored the link of %s", p.name)
}

func (in *installation) changeStreamLeaders() {
	in.servers.MetaStepDown(in.t)
	in.say("the cluster's leader stepped down")
	in.stepDown(in.shopJS, "STREAM", stream)
	in.stepDown(in.usherJS, "STREAM", subject.LogStream(in.random.IntN(partitions)))
	in.stepDown(in.usherJS, "STREAM", subject.StreamTransitions)
}

// changeConsumerLeaders does so twice for the group, because the same node may get it again.
func (in *installation) changeConsumerLeaders() {
	var name string
	in.request("the group's consumer is listed", func(ctx context.Context) error {
		info, err := in.groupConsumer(ctx)
		if err == nil {
			name = info.Name
		}
		return err
	})
	in.stepDown(in.usherJS, "CONSUMER", subject.StreamTransitions, name)
	in.stepDown(in.shopJS, "CONSUMER", stream, forward.DefaultConsumer)
	in.stepDown(in.usherJS, "CONSUMER", subject.StreamTransitions, name)
}

// stepDown makes the leader of a stream or a consumer step down.
func (in *installation) stepDown(js jetstream.JetStream, kind string, names ...string) {
	name := strings.Join(names, ".")
	in.request("the leader of "+name+" has stepped down", func(ctx context.Context) error {
		m, err := js.Conn().RequestWithContext(ctx, "$JS.API."+kind+".LEADER.STEPDOWN."+name, nil)
		if err != nil {
			return err
		}
		var response struct{ Success bool }
		if json.Unmarshal(m.Data, &response) != nil || !response.Success {
			return fmt.Errorf("got %s", m.Data)
		}
		return nil
	})
	in.say("the leader of %s stepped down", name)
	in.pause(between(in.random, 0, 2*time.Second))
}

func (in *installation) editGroup() {
	longer := ackWait + time.Duration(in.random.IntN(2))*time.Second
	in.apply(groupDefinition(longer) + fmt.Sprintf("concurrency: %d\n", 16+in.random.IntN(200)))
	in.say("edited the group")
}

// redriveBesideEvents makes two dead letters with slow handlers, and redrives them. The user of one has another
// event while that runs.
func (in *installation) redriveBesideEvents() {
	slow := job{failures: attempts, takes: 2 * time.Second}
	first, second := in.producer.write(in.newUser(), slow), in.producer.write(in.newUser(), slow)
	in.awaitRuns(first, attempts)
	in.awaitRuns(second, attempts)
	in.pause(between(in.random, time.Second/2, time.Second))
	in.redrive(func() {
		if len(in.ledger.read().runsOf(first)) > attempts && !in.hasLaterEvent(first) {
			in.producer.write(first.user, job{})
		}
	})
}

func (in *installation) hasLaterEvent(e event) bool {
	later := func(other event) bool { return other.user == e.user && other.written > e.written }
	return slices.ContainsFunc(in.ledger.read().events, later)
}

// redrive runs the command, and calls meanwhile while it waits. The ledger shows whether it has worked.
func (in *installation) redrive(meanwhile func()) {
	in.say("redrive")
	command := in.operate("destinations", "redrive", group)
	in.await("the redrive has ended", func() error {
		if !command.Running() {
			return nil
		}
		meanwhile()
		return errors.New("it runs")
	})
	in.say("the redrive says: %s", strings.Join(strings.Fields(command.Out.String()+command.Err.String()), " "))
}

// newUser returns a user whom the steady load leaves alone.
func (in *installation) newUser() string {
	in.newUsers++
	return fmt.Sprint("guest", in.newUsers)
}

// awaitRuns waits until an event's handler has begun so many times. If it never does, the judge decides.
func (in *installation) awaitRuns(e event, want int) {
	err := in.poll(stuckAfter, func() error {
		if got := len(in.ledger.read().runsOf(e)); got < want {
			return fmt.Errorf("event %s: got %d runs, want %d", e.id, got, want)
		}
		return nil
	})
	if err != nil {
		in.say("gave up waiting: %v", err)
	}
}
