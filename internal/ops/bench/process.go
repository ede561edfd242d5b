package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// role selects the job of a child process.
type role string

const (
	roleServer   role = "NATS"
	roleNode     role = "Usher"
	roleBaseline role = "baseline"
	roleConstant role = "baseline of look-ups"
)

// spec is the first line of a child's standard input. The child responds with a status once it is ready, and
// again after every further line.
type spec struct {
	Role         role
	Config       string // for a server: its file in deploy/nats
	URL          string // of a separate server; empty for an embedded one
	Password     string
	Partitions   int
	Transitions  []byte // for the baseline to publish, by event
	Gateway      bool   // accept events over HTTP too
	NoKeyOptions bool   // see [Settings]
	Stop         bool   // in a further line: the node saves its users and stops, before the response
}

// status is a line of a child's standard output.
type status struct {
	URL         string // of the child's server
	Gateway     gatewayAccess
	CPU         time.Duration
	Events      int // read, without duplicates
	Transitions int // stored
	Pending     int // events and transitions in progress
}

// process is the parent's end of a child.
type process struct {
	in      io.Writer
	out     *json.Decoder
	pid     int
	url     string
	gateway gatewayAccess
	log     *tail // complete once the child has ended
}

// spawn starts a child in the system's directory and waits until it is ready. The child takes
// no settings from the environment except env, which overrides inherited variables.
func (s *system) spawn(c *spec, env []string) (*process, error) {
	executable, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(s.ctx, executable, ChildArgument)
	log := &tail{}
	cmd.Dir, cmd.Env, cmd.Stderr = s.dir, append(os.Environ(), env...), log
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s.children.Go(func() {
		_ = cmd.Wait() // any exit before the system stops is a failure
		s.cancel(fmt.Errorf("the %s process ended (%v)%s", c.Role, cmd.ProcessState, log.lines()))
	})
	p := &process{in: in, out: json.NewDecoder(out), pid: cmd.Process.Pid, log: log}
	ready, err := p.request(c)
	p.url, p.gateway = ready.URL, ready.Gateway
	return p, err
}

func (p *process) status() (status, error) { return p.request(nil) }

func (p *process) request(c *spec) (s status, err error) {
	if err = json.NewEncoder(p.in).Encode(c); err == nil {
		err = p.out.Decode(&s)
	}
	if err != nil {
		return s, fmt.Errorf("query a child process: %w", err)
	}
	return s, nil
}

// tail keeps the end of a child's log, in memory because the failure may be a full disk.
type tail struct{ text []byte }

const tailMax, tailLinesMax = 4096, 5

func (t *tail) Write(p []byte) (int, error) {
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-tailMax):]
	return len(p), nil
}

// lines returns the last lines, each indented after a line break.
func (t *tail) lines() string {
	lines := strings.FieldsFunc(string(t.text), func(r rune) bool { return r == '\n' })
	return strings.Join(append([]string{""}, lines[max(0, len(lines)-tailLinesMax):]...), "\n  ")
}
