//go:build network && linux

package network

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestMain(m *testing.M) { os.Exit(program.RunUnshared(m, "../../cmd/usher")) }

// clientAddress is the test's own address, at which the nodes reach the receiver.
const clientAddress = "10.77.0.1"

// host is a network namespace behind the router.
type host struct {
	namespace string
	address   string // also the name of its server and its node

	server, node *program.Program
}

// newHosts creates three hosts, each in a subnet of its own, so that all their packets cross the router.
func newHosts(t *testing.T) []*host {
	t.Helper()
	system(t, "mount", "-t", "tmpfs", "tmpfs", "/run") // where ip keeps the namespaces
	t.Cleanup(func() { system(t, "umount", "--lazy", "/run") })
	testutil.Must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600))
	ip := func(format string, args ...any) { system(t, "ip", strings.Fields(fmt.Sprintf(format, args...))...) }
	ip("link set lo up")
	ip("address replace %s/32 dev lo", clientAddress)
	var hosts []*host
	for i := 1; i <= 3; i++ {
		h := &host{namespace: fmt.Sprint("host", i), address: fmt.Sprintf("10.77.%d.2", i)}
		ip("netns add %s", h.namespace)
		ip("link add name %s type veth peer name eth0 netns %[1]s", h.namespace)
		t.Cleanup(func() { ip("link delete %s", h.namespace) })
		ip("address add 10.77.%d.1/24 dev %s", i, h.namespace)
		ip("link set %s up", h.namespace)
		ip("-n %s link set lo up", h.namespace)
		ip("-n %s address add %s/24 dev eth0", h.namespace, h.address)
		ip("-n %s link set eth0 up", h.namespace)
		ip("-n %s route add default via 10.77.%d.1", h.namespace, i)
		// A busy connection's send buffer grows to 4 MB. A small one would fill during a fault, and the
		// servers' write deadline would then detect what only their pings should.
		system(t, "ip", "netns", "exec", h.namespace, "sh", "-c", "echo 4096 4194304 4194304 >/proc/sys/net/ipv4/tcp_wmem")
		hosts = append(hosts, h)
	}
	t.Cleanup(func() { filter(t) })
	return hosts
}

// filter replaces the router's rules. They apply to the packets between hosts, and to those of the clients.
func filter(t *testing.T, rules ...string) {
	t.Helper()
	script := []string{"flush ruleset", "add table ip faults"}
	for _, hook := range []string{"forward", "input", "output"} {
		script = append(script, fmt.Sprintf("add chain ip faults %s { type filter hook %[1]s priority 0; }", hook))
		for _, rule := range rules {
			script = append(script, "add rule ip faults "+hook+" "+rule)
		}
	}
	system(t, "nft", strings.Join(script, "; "))
}

// drop returns the rule that drops every packet from one host to another.
func drop(from, to *host) string {
	return fmt.Sprintf("ip saddr %s ip daddr %s drop", from.address, to.address)
}

// refuseClients is the end of a rule that makes a client pass over a server at once.
const refuseClients = "tcp dport 4222 tcp flags syn reject with tcp reset"

func system(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}
