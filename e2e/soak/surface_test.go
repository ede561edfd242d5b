//go:build soak

package soak

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/testutil"
)

// command is a command line, and an expression that its output must match.
type command struct{ line, want string }

// reports returns the commands that change nothing.
func (s *soak) reports() []command {
	member := s.loyal()[0]
	return []command{
		{"version", "usher"},
		{"schema", "hold_for"},
		{"status", "ready"},
		{"doctor", "none is missing"},
		{"get", "reminder"},
		{"diff shop", "no difference"},
		{"history loyal 1", "gte: 90"},
		{"audit --object reminder", `revision 1\b`},
		{"test shop", "passed"},
		{"validate shop --from 24h", ": valid"},
		{"simulate --audiences shop/browsing.yaml --from 24h", fmt.Sprint("visitor", s.day)},
		{"cost", "browsing"},
		{"lift reminder", "(?i)treated"},
		{"members loyal --traits email", member + "@example.com"},
		{"events --names 3h", "Checkout Started"},
		{"explain loyal " + member, "is a member"},
		{"explain subscribed customer0 --at " + s.now().Add(-time.Hour).UTC().Format(time.RFC3339), "newsletter.*true"},
		{"why " + member, `reminder +\S+ +[A-Z].*\.`},
		{"find " + address(7), `customer7\b`},
		{"inspect order:" + order(1, 1), `customer1\b`},
		{"timeline " + customer(shoppers(s.day)[0]), "Checkout Started"},
		{"placeholders", "undefined"},
		{"finalize", "nothing to finalize"},
		{"schedules list", "customers +idle"},
		{"schedules preview customers", address(0)},
		{"destinations test reminder --dry-run --user-key customer21", address(21)},
	}
}

// changes returns the other commands that end by themselves. None of them may cause a message.
func (s *soak) changes() []command {
	s.write("ids.csv", "id,plan\ncustomer1,pro\n")
	s.write("old.csv", "user_id,event,timestamp\ncustomer2,Product Wished,"+s.now().AddDate(-1, 0, 0).UTC().Format(time.RFC3339)+"\n")
	s.write("new.jsonl", fmt.Sprintf(`{"userId": "customer3", "event": "Product Wished", "timestamp": %q}`, s.now().UTC().Format(time.RFC3339)))
	return []command{
		{`publish customer1 --traits {"city":"Oslo"}`, ""},
		{"replay new.jsonl", ""},
		{"sync ids.csv --key id", "1 updated"},
		{"import old.csv --partial --yes", ""},
		{"upload listed ids.csv --column id --yes", ""},
		{"suppress bounced@example.com", "blocked on every channel: 1"},
		{"inspect customer1", "(?s)Oslo.*pro"},
		{"members wishing", "(?s)customer2,.*customer3,"},
		{"members listed", "customer1,"},
		{"delete listed --yes", "listed"},
		{"schedules run customers --resend", "400"},
		{"reconcile", "all memberships match"},
		{"destinations pause reminder", ""},
		{"destinations resume reminder", ""},
		{"destinations skip reminder", ""},
		{"destinations redrive reminder", ""},
		{"destinations discard reminder --yes", ""},
		{"erasures status", "no erasure awaits"},
		{"erasures unblock leaver0", ""},
		{"keys update page --drop-crawlers", ""},
		{"keys revoke page", ""},
		{"keys list", "server"},
		{"secrets set mail --host " + s.receiver, ""},
		{"secrets list", "mail"},
		{"secrets delete mail", ""},
		{"tokens create deploy --expires 30d", ""},
		{"tokens list", "deploy"},
		{"tokens revoke deploy", ""},
		{"accounts create ann", ""},
		{"accounts list", "ann"},
		{"auth mode", "strict"},
		{"auth sessions", "admin"},
		{"auth sign-out ann", ""},
		{"accounts remove ann", ""},
		{"demo --for 2s --http " + anyPort, ""},
		{"bench --duration 1s --rate 1000 --users 100 --events 1000 --partitions 1", "p99"},
	}
}

func (s *soak) expectExit(code int, c command) {
	p := s.start(c.line)
	got := p.End(s.t)
	output := p.Out.String() + p.Err.String()
	if got != code || !regexp.MustCompile(c.want).MatchString(output) {
		s.t.Errorf("usher %s: got exit code %d, want %d and %q in:\n%.3000s", c.line, got, code, c.want, output)
	}
}

func (s *soak) runEveryCommand() {
	for _, c := range slices.Concat(s.reports(), s.changes()) {
		s.expectExit(0, c)
	}

	s.runClusterCommands()
	s.runForward()

	watch := s.start("watch loyal --members")
	watch.Await(s.t, watch.Out, s.leaver)
	watch.Kill(s.t)
	gateway := s.start("gateway --listen " + anyPort)
	s.gateway = gateway.Await(s.t, gateway.Err, `http://[\d.:]+`)[0]
	receiver := s.start("destinations receive --address " + anyPort)
	url := receiver.Await(s.t, receiver.Err, `http://[\d.:]+`)[0]
	webhooks := s.start("webhooks --allow-private " + s.write("webhooks.yaml", fmt.Sprintf("wishes: {url: %q, audience: wishing, secret: whsec_%s}", url, strings.Repeat("A", 32))))
	webhooks.Await(s.t, webhooks.Err, "Ctrl-C")
	s.send(s.serverKey, []string{track("userId", "customer4", "Product Wished", "")})
	receiver.Await(s.t, receiver.Out, "customer4")
	for _, p := range []*program.Program{webhooks, receiver, gateway} {
		p.Kill(s.t)
	}
}

// runForward forwards one message from a stream, which it then deletes.
func (s *soak) runForward() {
	js, err := jetstream.New(s.conn.NATS())
	testutil.Must(s.t, err)
	_, err = js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.*"}})
	testutil.Must(s.t, err)
	_, err = js.Publish(s.t.Context(), "shop.customer5", []byte(`{"event": "Product Wished"}`))
	testutil.Must(s.t, err)
	forward := s.start("forward SHOP --key token.2 --start-sequence 1")
	watch := s.start("watch wishing --members")
	watch.Await(s.t, watch.Out, "customer5")
	watch.Kill(s.t)
	forward.Kill(s.t)
	const name = "SHOP/usher-forward"
	testutil.Must(s.t, s.conn.NATS().Publish(intake.SubjectForwarding, []byte(name))) // it may have run too briefly
	testutil.Eventually(s.t, func() error {
		if p := s.start("destinations retire-forwarder " + name); p.End(s.t) != 0 {
			return fmt.Errorf("got %s, want the forwarder retired", p.Err)
		}
		return nil
	})
	testutil.Must(s.t, js.DeleteStream(s.t.Context(), "SHOP"))
}

// runClusterCommands starts a separate cluster, with one node.
func (s *soak) runClusterCommands() {
	hosts := servers.LoopbackHosts(3)
	s.run("cluster init --dir cluster --partitions 1 " + strings.Join(hosts, " "))
	s.run("cluster renew --dir cluster")
	running := []*program.Program{
		s.start("cluster start --lease 10s cluster/" + hosts[0]),
		s.start("cluster server cluster/" + hosts[1]),
		s.start("cluster server cluster/" + hosts[2]),
	}
	running[0].Await(s.t, running[0].Err, "usher is ready")
	s.expectExit(0, command{fmt.Sprint("health --pid ", running[0].Cmd.Process.Pid), "^ready"})
	s.expectExit(0, command{"cluster spread --config cluster/node", "nothing to move|made 0 moves"})
	s.expectExit(1, command{"cluster remove --dir cluster " + hosts[2], "too few hosts"})
	for _, p := range running {
		p.Kill(s.t)
	}
}

// commandsBelow returns the commands that the help lists below a parent, or the parent if there is none.
func (s *soak) commandsBelow(parent string) (list []string) {
	_, help, _ := strings.Cut(s.run("help "+parent), " [command]\n")
	for _, found := range regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`).FindAllStringSubmatch(help, -1) {
		list = append(list, s.commandsBelow(parent+found[1]+" ")...)
	}
	if list == nil {
		return []string{parent}
	}
	return list
}

func (s *soak) checkCommandsCovered() {
	listed := s.commandsBelow("")
	if !slices.Contains(listed, "keys create ") {
		s.t.Errorf("commands in the help: got %q, want also keys create", listed)
	}
	for _, name := range listed {
		if !slices.ContainsFunc(s.ran, func(line string) bool { return strings.HasPrefix(line+" ", name) }) {
			s.t.Errorf("usher %swas not run: add it to reports or changes", name)
		}
	}
	s.t.Logf("the help lists %d commands", len(listed))
}

func (s *soak) openEveryPage() {
	s.run("accounts create admin --admin --stdin")
	modules, err := filepath.Abs("../../bin/events/node_modules")
	testutil.Must(s.t, err)
	cmd := exec.Command("node", "testdata/console.cjs", s.console, secret, s.now().Format(time.RFC3339))
	cmd.Env = []string{"NODE_PATH=" + modules}
	browser := program.Start(s.t, cmd)
	browser.Timeout = 10 * time.Minute
	if code := browser.End(s.t); code != 0 {
		s.t.Errorf("console: got exit code %d, want 0\n%s", code, browser.Err)
	}
	s.t.Log(browser.Out)
}
