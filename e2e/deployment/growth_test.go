//go:build sdks && growth

package deployment

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/clusterdir"
	"github.com/usher-audiences/usher/internal/testutil"
)

// oldCommit is release 0.7.0, the last whose nodes cannot run beside this build's.
const oldCommit = "ea102a17"

// fewPartitions overrides the guide's number. Each of five nodes still gets one.
const fewPartitions = " --partitions 5"

// growth is an operator who follows docs/scale.md.
type growth struct {
	*site
	old     *site // the same directory, with the old release
	judge   *judge
	running [5][]container // by host, in the order in which they stop
}

func newGrowth(t *testing.T, release string) *growth {
	s := newSite(t)
	old := *s
	old.binary = program.Released(t, "../..", release)
	g := &growth{site: s, old: &old, judge: newJudge(t)}
	t.Cleanup(g.logHosts)
	testutil.Must(t, os.WriteFile(filepath.Join(g.dir, "pairs.yaml"), []byte(pairsDefinition), 0o600))
	return g
}

func TestGrowthAsDocumented(t *testing.T) {
	g := newGrowth(t, oldCommit)
	g.runOneMachine()
	g.moveToCluster()
	stop := g.judge.start(g.connect("producer"), g.connect("subscriber"))
	g.judge.passed("the move to three hosts")
	g.upgrade()
	g.finalize()
	g.addAndRemoveNode()
	g.addServers()
	g.removeServers()
	stop()
	g.judge.checkAll(g.connect("subscriber"))
}

// TestHostsRollBothWays replaces the hosts of `usher cluster start` one at a time: from the last release to this
// build, back, and forward again. No look-up is excused.
func TestHostsRollBothWays(t *testing.T) {
	g := newGrowth(t, program.LastRelease)
	g.old.init(3)
	for i, host := range g.hosts[:3] {
		g.running[i] = []container{g.old.start("cluster start prod/" + host)}
	}
	for _, host := range g.running[:3] {
		host[0].AwaitReady(t)
	}
	g.old.run("apply pairs.yaml --config prod/operator")
	stop := g.judge.start(g.connect("producer"), g.connect("subscriber"))
	g.judge.passed("the start")

	g.roll("upgrade", g.site)
	g.roll("rollback", g.old)
	g.roll("second upgrade", g.site)
	g.finalize()
	stop()
	g.judge.checkAll(g.connect("subscriber"))
}

func (g *growth) roll(step string, to *site) {
	for i, host := range g.hosts[:3] {
		g.stopHost(i)
		g.running[i] = []container{to.start("cluster start prod/" + host)}
		g.running[i][0].AwaitReady(g.t)
		g.old.awaitReplicas(operatorsDoctor)
		g.awaitReplicas(operatorsDoctor)
		g.judge.passed(fmt.Sprintf("the %s of n%d", step, i+1))
	}
}

func (g *growth) finalize() {
	g.run("finalize --yes --config prod/operator")
	g.judge.passed("finalizing")
}

// commands returns those of a section of the guide, for the site's hosts.
func (g *growth) commands(heading string, want int) (lines []string) {
	g.t.Helper()
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/scale.md"))), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for i, host := range g.hosts {
		section = strings.ReplaceAll(section, fmt.Sprint("n", i+1), host)
	}
	for _, found := range regexp.MustCompile(`(?m)^ *usher ([^#\n]+)`).FindAllStringSubmatch(section, -1) {
		lines = append(lines, found[1])
	}
	if len(lines) != want {
		g.t.Fatalf("the commands of %q: got %q, want %d", heading, lines, want)
	}
	return lines
}

// onHost adapts a command for n1 to another host.
func (g *growth) onHost(i int, line string) string {
	return strings.ReplaceAll(line, g.hosts[0], g.hosts[i])
}

func (g *growth) connect(role string) *usher.Client {
	folder := must(clusterdir.ReadSettings(g.folder("clients/" + role)))
	client, err := usher.Connect(folder.Values["USHER_NATS"], usher.WithNATS(
		nats.UserInfo(role, folder.Values["USHER_PASSWORD"]),
		nats.RootCAs(folder.Resolve("ca.pem")),
		nats.ClientCert(folder.Resolve("cert.pem"), folder.Resolve("key.pem"))))
	testutil.Must(g.t, err)
	g.t.Cleanup(client.Close)
	return client
}

func (g *growth) stopHost(i int) {
	for _, process := range g.running[i] {
		process.Stop(g.t)
	}
}

func (g *growth) logHosts() {
	if !g.t.Failed() {
		return
	}
	for i, processes := range g.running {
		for _, process := range processes {
			log := process.Err.String()
			g.t.Logf("the end of n%d's log:\n%s", i+1, log[max(len(log)-4000, 0):])
		}
	}
}

// awaitReplicas repeats a doctor command until it finds no error, and every replica current.
func (s *site) awaitReplicas(doctor string) {
	s.t.Helper()
	behind := regexp.MustCompile(`catching up|operations behind|not served`)
	testutil.Eventually(s.t, func() error {
		p := s.start(doctor)
		if code := p.End(s.t); code != 0 || behind.MatchString(p.Out.String()) {
			return fmt.Errorf("doctor: got exit code %d, want 0 and current replicas\n%s%s", code, p.Out, p.Err)
		}
		return nil
	})
}

func (g *growth) expect(line string, code int, want string) {
	g.t.Helper()
	p := g.start(line)
	p.Timeout = 10 * time.Minute // a move takes some seconds for each stream
	got := p.End(g.t)
	output := p.Err.String() + p.Out.String()
	if got != code || !regexp.MustCompile(want).MatchString(output) {
		g.t.Errorf("usher %s: got exit code %d, want %d and %q", line, got, code, want)
	}
	g.t.Logf("usher %s\n%s", line, output)
}

func (g *growth) runOneMachine() {
	node := g.old.start(g.commands("One machine", 1)[0] + fewPartitions + " --http= --listen " + program.AnyPort)
	url := node.AwaitReady(g.t).NATS
	g.old.run("apply pairs.yaml --nats " + url)
	client := must(usher.Connect(url))
	defer client.Close()
	stop := g.judge.start(client, client)
	g.judge.passed("one machine")
	stop()
	g.judge.sendUser(client) // the subscriber's backlog must come along
	node.Stop(g.t)
}

func (g *growth) moveToCluster() {
	lines := g.commands("Move to a cluster", 5)
	withoutKey, _, _ := strings.Cut(lines[0], "--secrets-key-file") // no secret is stored
	g.old.run(withoutKey + fewPartitions)
	var servers []container
	for _, host := range g.hosts[:3] {
		path := filepath.Join(g.folder(host), "storage.conf")
		text := strings.ReplaceAll(string(must(os.ReadFile(path))), "max_payload: 1MB", "max_payload: 8MB")
		testutil.Must(g.t, os.WriteFile(path, []byte(text), 0o600))
		servers = append(servers, g.old.start("cluster server prod/"+host))
	}
	g.old.run(lines[1])
	g.old.run(lines[2])
	for i, server := range servers {
		node := g.old.start(g.onHost(i, lines[3]))
		node.AwaitReady(g.t)
		g.running[i] = []container{node, server}
	}
	g.old.awaitReplicas(lines[4])
}

func (g *growth) upgrade() {
	lines := g.commands("Upgrade", 3)
	g.old.run(lines[0])
	replace := func(i int) container {
		g.stopHost(i)
		g.running[i] = []container{g.start(g.onHost(i, lines[1]))}
		return g.running[i][0]
	}
	for i := range 2 {
		host := replace(i)
		host.Await(g.t, host.Err, "older evaluation version to stop")
		g.old.awaitReplicas(lines[2])
		g.judge.passed(fmt.Sprint("the upgrade of n", i+1))
	}
	g.judge.noNode.Store(true)
	replace(2)
	for _, host := range g.running[:3] {
		host[0].AwaitReady(g.t)
	}
	g.judge.noNode.Store(false)
	g.awaitReplicas(lines[2])
	g.judge.passed("the upgrade of n3")
}

const operatorsDoctor = "doctor --config prod/operator"

func (g *growth) addAndRemoveNode() {
	node := g.start(g.commands("Add and remove nodes", 1)[0] + " --http " + program.AnyPort)
	node.AwaitReady(g.t)
	node.Await(g.t, node.Err, "partition taken over")
	node.Stop(g.t)
	g.judge.passed("a fourth node's start and stop")
}

func (g *growth) addServers() {
	lines := g.commands("Add servers", 4)
	g.run(lines[0])
	g.running[3] = []container{g.start(lines[1])}
	g.running[4] = []container{g.start(lines[2])}
	for _, host := range g.running[3:] {
		host[0].AwaitReady(g.t)
	}
	g.expect(lines[3], 0, "made [1-9]")
	g.expect(operatorsDoctor, 0, `(?m)^ok .*stream leaders per server: (\S+ \d+, ){4}\S+ \d+$`)
	g.judge.passed("the spread over five hosts")
}

// removeServers kills the first command midway, and n4 before its removal.
func (g *growth) removeServers() {
	lines := g.commands("Remove servers", 3)
	g.expect("cluster remove 127.0.0.9 --dir prod", 1, "not a host of this cluster")
	g.expect(lines[0]+" --dry-run", 0, "can be removed")
	interrupted := g.start(lines[0])
	interrupted.Await(g.t, interrupted.Err, "moved ")
	interrupted.Kill(g.t)
	g.expect(lines[0], 0, "(?s)moved .*4 servers remain")
	g.expect(lines[0], 0, "4 servers remain")
	g.judge.passed("the removal of n5")
	g.stopHost(4)
	g.judge.passed("the stop of n5")

	g.running[3][0].Kill(g.t)
	removeFirst := "cluster remove --dir prod " + g.hosts[0]
	g.expect(removeFirst, 1, "a server is down")
	g.expect(lines[1], 0, "3 servers remain")
	g.judge.passed("the crash and removal of n4")
	g.expect(removeFirst, 1, "too few hosts")
	g.expect(lines[2], 0, "made 0 moves|nothing to move")
	g.awaitReplicas(operatorsDoctor)
	g.judge.passed("the spread over three hosts")

	// Each stream survives this only if it has all three replicas again.
	g.stopHost(0)
	g.judge.passed("the stop of n1")
}
