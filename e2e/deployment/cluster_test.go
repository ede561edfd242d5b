//go:build sdks

package deployment

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/clusterdir"
	"github.com/usher-audiences/usher/internal/testutil"
)

// site is the directory in which an operator runs commands, without any variable. Its cluster is in prod.
type site struct {
	t      *testing.T
	dir    string
	hosts  []string // three, and two spare ones
	binary string
}

func newSite(t *testing.T) *site {
	return &site{t: t, dir: t.TempDir(), hosts: servers.LoopbackHosts(5), binary: must(build())}
}

func (s *site) command(line string) *exec.Cmd {
	cmd := exec.Command(s.binary, strings.Fields(line)...)
	cmd.Dir = s.dir
	return cmd
}

func (s *site) start(line string) container {
	return container{Program: program.Start(s.t, s.command(line))}
}

func (s *site) run(line string) string {
	s.t.Helper()
	p := s.start(line)
	if code := p.End(s.t); code != 0 {
		s.t.Fatalf("usher %s: got exit code %d, want 0\n%s%s", line, code, p.Out, p.Err)
	}
	return p.Out.String()
}

func (s *site) init(hosts int) {
	s.t.Helper()
	s.run("cluster init --dir prod --partitions 4 " + strings.Join(s.hosts[:hosts], " "))
}

func (s *site) folder(name string) string { return filepath.Join(s.dir, "prod", name) }

// awaitClean waits until a doctor command finds no error or warning, and reports the nodes as the owners.
// The warning about uneven stream leaders does not count, because elections are random.
func (s *site) awaitClean(doctor string, nodes int) {
	s.t.Helper()
	want := regexp.MustCompile(fmt.Sprintf(`(?s)are owned, by [^,\n]+(, [^,\n]+){%d}\n.*\n0 errors, `, nodes-1))
	unevenLeaders := regexp.MustCompile(`(?m)^warning .*stream leaders per server`)
	testutil.Eventually(s.t, func() error {
		p := s.start(doctor)
		code := p.End(s.t)
		warnings := "0 errors, 0 warnings"
		if unevenLeaders.MatchString(p.Out.String()) {
			warnings = "0 errors, 1 warning"
		}
		if code != 0 || !want.MatchString(p.Out.String()) || !strings.Contains(p.Out.String(), warnings) {
			return fmt.Errorf("doctor: got exit code %d, want 0, no warning and %d nodes\n%s%s", code, nodes, p.Out, p.Err)
		}
		return nil
	})
}

// operator runs commands with the operator's folder. It waits as long as a process runs.
func (s *site) operator(process container) container {
	return container{process.Program, []string{"USHER_CONFIG=" + s.folder("operator")}}
}

func (c container) stop(t *testing.T) {
	t.Helper()
	c.Signal(t, syscall.SIGTERM)
	if code := c.End(t); code != 0 {
		t.Errorf("%s: got exit code %d after SIGTERM, want 0\n%s", c.Cmd.Args, code, c.Err)
	}
}

// slowLease keeps a loaded machine from evicting nodes, which doctor would report.
const slowLease = " --lease 10s"

// firstCommands returns the commands with which the guide starts a cluster, for the site's hosts.
func (s *site) firstCommands() (lines []string) {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/scale.md"))), "\n## Three hosts\n")
	_, example, _ := strings.Cut(section, "```sh\n")
	example, _, _ = strings.Cut(example, "```")
	hosts := strings.NewReplacer("n1", s.hosts[0], "n2", s.hosts[1], "n3", s.hosts[2])
	for line := range strings.Lines(example) {
		line, _, _ = strings.Cut(line, "#")
		lines = append(lines, hosts.Replace(strings.TrimPrefix(line, "usher ")))
	}
	return lines
}

func TestSecureClusterInFiveCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	commands := s.firstCommands()
	if len(commands) != 5 {
		t.Fatalf("the manual's commands: got %q, want 5", commands)
	}
	s.run(commands[0] + " --partitions 4")
	var hosts []container
	for _, line := range commands[1:4] {
		hosts = append(hosts, s.start(line+slowLease))
	}
	s.awaitClean(commands[4], 3)
	hosts[0].awaitHealthy(t, []string{"usher", "health", "--pid", "1"})

	fourth := s.start("serve --config prod/node --http " + s.hosts[3] + ":8081" + slowLease)
	s.awaitClean(commands[4], 4)
	gateway := s.hosts[3] + ":8080"
	checkEventPath(t, s.operator(s.start("gateway --config prod/clients/gateway --listen "+gateway)), gateway, "ada")
	s.checkRoles()
	s.checkConsole()

	second := s.start("cluster server prod/" + s.hosts[0])
	if code := second.End(t); code != 1 || !strings.Contains(second.Err.String(), "already running") {
		t.Errorf("a second server on one folder: got exit code %d, want 1 and the reason\n%s", code, second.Err)
	}

	// One host changes to renewed certificates, and the others keep theirs.
	fourth.stop(t)
	s.run("cluster renew --dir prod")
	hosts[0].stop(t)
	s.start(commands[1] + slowLease)
	s.awaitClean(commands[4], 3)
	if got := s.run("members buyers --config prod/operator"); !strings.Contains(got, "ada") {
		t.Errorf("members after the restart: got %q, want ada", got)
	}
}

// checkRoles checks that each client's folder has its role, and that a password alone is not enough.
func (s *site) checkRoles() {
	s.t.Helper()
	const publish = `publish ben {"event":"Viewed"} --config prod/clients/`
	s.run(publish + "producer")
	s.run(publish + "backend")
	if p := s.start(publish + "subscriber"); p.End(s.t) == 0 || !strings.Contains(p.Err.String(), "permissions") {
		s.t.Errorf("publish as the subscriber: got %q, want a refusal", p.Err)
	}
	watch := s.start("watch buyers --members --config prod/clients/subscriber")
	watch.Await(s.t, watch.Out, "ada")
	watch.Kill(s.t)
	system := must(clusterdir.ReadSettings(s.folder("clients/system")))
	ca := nats.RootCAs(system.Resolve("ca.pem"))
	certificate := nats.ClientCert(system.Resolve("cert.pem"), system.Resolve("key.pem"))
	password := nats.UserInfo(system.Values["USHER_USER"], system.Values["USHER_PASSWORD"])
	for given, options := range map[string][]nats.Option{"both": {ca, certificate, password}, "a password": {ca, password}, "a certificate": {ca, certificate}} {
		nc, err := nats.Connect(system.Values["USHER_NATS"], append(options, nats.Timeout(testutil.Timeout))...)
		if got, want := err == nil, given == "both"; got != want {
			s.t.Errorf("connected with %s: got %v (%v), want %v", given, got, err, want)
		}
		nc.Close()
	}
}

// checkConsole checks that a node serves no data without a credential, even before one exists, and that an
// account can sign in on loopback, where a tunnel ends.
func (s *site) checkConsole() {
	s.t.Helper()
	node := "http://" + s.hosts[1] + ":8081"
	if got := status(http.MethodGet, node+"/v1/audiences", ""); got != http.StatusUnauthorized {
		s.t.Errorf("a request without a credential: got status %d, want 401", got)
	}
	const password = "correct-horse-battery-staple"
	create := s.command("accounts create ada --admin --stdin --config prod/operator")
	create.Stdin = strings.NewReader(password)
	if p := program.Start(s.t, create); p.End(s.t) != 0 {
		s.t.Fatalf("accounts create: %s", p.Err)
	}
	testutil.Eventually(s.t, func() error {
		if got := status(http.MethodPost, node+"/console/session", fmt.Sprintf(`{"name": "ada", "password": %q}`, password)); got != http.StatusNoContent {
			return fmt.Errorf("sign-in: got status %d, want 204", got)
		}
		return nil
	})
}

// unitCommand returns the command of a host's unit, with the site's paths.
func (s *site) unitCommand(host, unit string) string {
	text := string(must(os.ReadFile(filepath.Join(s.folder(host), unit))))
	line := regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/usher (.*)`).FindStringSubmatch(text)[1]
	return strings.ReplaceAll(line, "/var/lib/usher-cluster", "prod/"+host)
}

func TestUnitsAndStockServersShareAGrowingCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.init(3)
	stock := exec.Command(natsServer(), "-c", "nats.conf")
	stock.Dir = s.folder(s.hosts[0])
	program.Start(t, stock)
	server := s.start(s.unitCommand(s.hosts[1], "usher-nats.service"))
	s.start(s.unitCommand(s.hosts[2], "usher-nats.service"))
	node := s.start(s.unitCommand(s.hosts[0], "usher-node.service") + slowLease)
	s.awaitClean("doctor --config prod/operator", 1)

	testutil.Must(t, os.Remove(filepath.Join(s.folder("operator"), "usher.env")))
	s.init(4)
	s.start("cluster start prod/" + s.hosts[3] + slowLease)
	testutil.Eventually(t, func() error {
		p := s.start("doctor --config prod/operator")
		want := regexp.MustCompile(`(?s)ok +reachability +` + s.hosts[3] + `.*are owned, by [^\n]*` + s.hosts[3])
		if code := p.End(t); code != 0 || !want.MatchString(p.Out.String()) {
			return fmt.Errorf("doctor: got exit code %d, want 0 and the server and node of %s\n%s%s", code, s.hosts[3], p.Out, p.Err)
		}
		return nil
	})
	node.stop(t)
	server.stop(t)
}

func TestSystemdAcceptsTheUnits(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.init(3)
	units := append(must(filepath.Glob(s.folder(s.hosts[0])+"/*.service")), "../../deploy/systemd/usher.service")
	if len(units) != 3 {
		t.Fatalf("units: got %q, want 3", units)
	}
	verify := exec.Command("systemd-analyze", "verify")
	for _, unit := range units {
		text := strings.ReplaceAll(string(must(os.ReadFile(unit))), "/usr/local/bin/usher", must(build()))
		path := filepath.Join(s.dir, filepath.Base(unit))
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o644))
		verify.Args = append(verify.Args, path)
	}
	// An unknown setting is only a warning.
	if out, err := verify.CombinedOutput(); err != nil || strings.Contains(string(out), "usher") {
		t.Errorf("systemd-analyze verify: got %v, want no complaint\n%s", err, out)
	}
}
