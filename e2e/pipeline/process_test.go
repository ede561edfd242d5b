//go:build languages

package pipeline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
)

// process is a node, a forwarder or a worker, across its restarts. It reaches the servers through its own link,
// which shows what it does without relying on its log.
type process struct {
	in      *installation
	name    string
	link    *servers.Link
	command func(*process) *exec.Cmd
	ready   string // what it logs once it has started; a worker is ready when it requests a transition
	*program.Program
	earlierLogs string

	mu        sync.Mutex
	heard     map[int]time.Duration // when it last sent something to each server
	active    time.Duration         // when it last handed out a transition or forwarded an event
	requested bool                  // a transition, since its start
	traffic   []string              // its messages of the workers' protocol
}

func (in *installation) newProcess(name, ready string, command func(*process) *exec.Cmd) *process {
	p := &process{in: in, name: name, link: in.servers.NewLink(in.t), command: command, ready: ready, heard: make(map[int]time.Duration)}
	for i := range in.servers.Len() {
		p.link.Server(i).Watch(func(d servers.Direction, m *servers.Message) { p.see(i, d, m) })
	}
	return p
}

// see takes note of a message between the process and a server.
func (p *process) see(server int, d servers.Direction, m *servers.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, sent := p.in.ledger.now(), d == servers.Upstream
	header, body, _ := bytes.Cut(m.Payload, []byte("\r\n\r\n"))
	_, ack, isTransition := strings.Cut(string(header), "Usher-Ack: ")
	if sent {
		p.heard[server] = now
	}
	note := func(text string) {
		verb := map[bool]string{true: "sends to", false: "gets from"}[sent]
		p.traffic = append(p.traffic, fmt.Sprintf("%s %s %s server%d: %s", seconds(now), p.name, verb, server+1, text))
	}
	switch {
	case isTransition:
		var t transition
		_ = json.Unmarshal(body, &t) // the ledger refuses an unreadable one
		note(fmt.Sprintf("event %s, to acknowledge on %s", t.Event.MessageID, strings.Fields(ack)[0]))
		if sent {
			p.active = now
			p.in.ledger.addHandOut(p.name, t.ID)
		}
	case strings.HasSuffix(m.Subject, group+".next"):
		p.requested = true
	case strings.HasPrefix(m.Subject, "usher.lookup.work."):
		note(fmt.Sprintf("%s %q", m.Subject, m.Payload))
	case m.Op == "CONNECT":
		note(m.Op)
	case sent && (strings.HasPrefix(m.Subject, "events.") || strings.HasPrefix(m.Subject, "usher.batch.")):
		p.active = now
	}
}

// connectedTo reports whether the process uses a server. It responds to a server's pings, if it sends nothing else.
func (p *process) connectedTo(server int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	at, ever := p.heard[server]
	return ever && p.in.ledger.now()-at < faultMargin
}

func (p *process) lastActive() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.active
}

// launch starts the process without waiting for it.
func (p *process) launch() {
	p.earlierLogs = p.log()
	p.mu.Lock()
	p.requested = false
	p.mu.Unlock()
	p.Program = program.Start(p.in.t, p.command(p))
}

func (p *process) awaitReady() {
	if p.ready != "" {
		p.Await(p.in.t, p.Err, p.ready)
		return
	}
	p.in.await(p.name+" requests a transition", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.requested {
			return fmt.Errorf("it has not, and wrote: %s", p.Err)
		}
		return nil
	})
}

func (p *process) start() {
	p.launch()
	p.awaitReady()
}

// restart is what a deploy does.
func (p *process) restart() {
	p.in.say("stop %s", p.name)
	p.Signal(p.in.t, syscall.SIGTERM)
	if p.End(p.in.t) != 0 {
		p.in.t.Errorf("%s after SIGTERM: got %v, want exit status 0", p.name, p.Cmd.ProcessState)
	}
	p.in.say("start %s", p.name)
	p.start()
}

// log returns what the process has written, across its restarts.
func (p *process) log() string {
	if p.Program == nil {
		return ""
	}
	return p.earlierLogs + "== started\n" + p.Err.String()
}

func (in *installation) newNode(name string) *process {
	return in.newProcess(name, "usher is ready", func(p *process) *exec.Cmd {
		args := []string{
			"serve", "--name", name, "--http", "", "--partitions", fmt.Sprint(partitions),
			"--destination-allow-private", in.list.Listener.Addr().String(),
		}
		return in.usher(p.link.URL(), "usher", append(args, in.nodeFlags...)...)
	})
}

func (in *installation) newForwarder(name string) *process {
	return in.newProcess(name, "forwarding "+stream, func(p *process) *exec.Cmd { return in.forwardCommand(p.link.URL()) })
}

// newWorker returns a worker whose command gets the servers' URLs and the ledger's as further arguments.
func (in *installation) newWorker(name, path string, args ...string) *process {
	return in.newProcess(name, "", func(p *process) *exec.Cmd {
		cmd := exec.Command(path, args...)
		cmd.Args = append(cmd.Args, strings.ReplaceAll(p.link.URL(), "//", "//subscriber:subscriber@"), in.ledgerURL+"/"+name)
		cmd.Env = append(os.Environ(), workerVariable+"=1")
		return cmd
	})
}
