//go:build platforms && linux

package platforms

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// startLimit is the number of starts after which systemd gives up by default.
const startLimit = 5

// host is a machine with systemd, in a box. host.sh describes it.
type host struct {
	box    *box
	number int
	before string // commands that precede each script
}

// bootHosts boots hosts whose working directory has bin/usher and deploy, as a clone has after `make build`.
func bootHosts(t *testing.T, count int) []*host {
	t.Helper()
	b := startBox(t, unifiedCgroups)
	binary, err := program.Build(repository + "/cmd/usher")
	testutil.Must(t, err)
	b.put(t, binary, "bin/usher")
	testutil.Must(t, os.RemoveAll(filepath.Dir(binary)))
	b.put(t, "host.sh", "bin/host.sh")
	b.put(t, repository+"/deploy", "deploy")
	hosts := make([]*host, count)
	for i := range hosts {
		hosts[i] = &host{box: b, number: i + 1}
		b.run(t, fmt.Sprint("host.sh boot ", i+1))
	}
	for _, h := range hosts {
		h.await(t, "systemctl is-active multi-user.target")
		h.run(t, "ln -s /share/bin /share/deploy .")
		t.Cleanup(func() {
			if t.Failed() {
				journal, _ := h.try("journalctl --unit 'usher*' | grep -v '\"partition\":' | tail -n 40")
				t.Logf("the journal of n%d:\n%s", h.number, journal)
			}
		})
	}
	return hosts
}

func (h *host) inBox(script string) string {
	return fmt.Sprintf("host.sh run %d %s", h.number, shellQuote(h.before+script))
}

func (h *host) try(script string) (string, error) { return h.box.try(h.inBox(script)) }

func (h *host) run(t testing.TB, script string) string {
	t.Helper()
	return h.box.run(t, h.inBox(script))
}

func (h *host) await(t testing.TB, script string) string {
	t.Helper()
	return h.box.await(t, h.inBox(script))
}

// property returns a property of a unit, such as MainPID.
func (h *host) property(t *testing.T, unit, name string) string {
	t.Helper()
	return strings.TrimSpace(h.run(t, "systemctl show --value --property "+name+" "+unit))
}

// journal returns the log of a unit's latest start.
func (h *host) journal(t *testing.T, unit string) string {
	t.Helper()
	return h.run(t, "journalctl --sync; journalctl --output cat _SYSTEMD_INVOCATION_ID="+h.property(t, unit, "InvocationID"))
}

// awaitGivenUp waits until a unit has failed on a wrong setting, and checks that systemd did not try again.
func (h *host) awaitGivenUp(t *testing.T, unit string) {
	t.Helper()
	h.await(t, "systemctl is-failed "+unit)
	if status, restarts := h.property(t, unit, "ExecMainStatus"), h.property(t, unit, "NRestarts"); status != "2" || restarts != "0" {
		t.Errorf("%s: got exit code %s after %s restarts, want 2 after none", unit, status, restarts)
	}
}

// addAddressLate gives the host an address once a unit has failed more often than systemd allows by default.
func (h *host) addAddressLate(t *testing.T, unit, address string) {
	t.Helper()
	h.await(t, fmt.Sprintf("(( $(systemctl show --value --property NRestarts %s) > %d ))", unit, startLimit))
	h.box.run(t, fmt.Sprintf("ip -n n%d address add %s/24 dev eth0", h.number, address))
}

// hangUp sends SIGHUP as a renewal's hook does, and checks that the unit's process survives.
func (h *host) hangUp(t *testing.T, unit string) {
	t.Helper()
	before := h.property(t, unit, "MainPID")
	h.run(t, "systemctl kill --signal HUP "+unit)
	h.await(t, "journalctl _PID="+before+" --grep 'ignored SIGHUP'")
	if got := h.property(t, unit, "MainPID"); got != before {
		t.Errorf("%s after SIGHUP: got process %s, want %s", unit, got, before)
	}
}

// awaitCertificateLife waits until a node reports that its certificate is valid for about that many more days.
func (h *host) awaitCertificateLife(t *testing.T, days int) {
	t.Helper()
	testutil.Eventually(t, func() error {
		line, err := h.try("curl --silent 127.0.0.1:8081/metrics | grep ^usher_certificate_remaining_seconds")
		if err != nil {
			return err
		}
		seconds, err := strconv.ParseFloat(strings.Fields(line)[1], 64)
		if err != nil || int(seconds/(24*60*60)) != days-1 {
			return fmt.Errorf("got %q, want almost %d days", line, days)
		}
		return nil
	})
}

func TestSystemdSingleNode(t *testing.T) {
	h := bootHosts(t, 1)[0]
	h.run(t, manualBlock(t, "docs/install.md", "systemctl enable --now usher"))
	followQuickStart(t, h) // at once, because the start waits for the node
	step(t, "a restart keeps the members", func(t *testing.T) {
		h.run(t, "systemctl restart usher; curl --silent --fail 127.0.0.1:8081/readyz")
		awaitMembers(t, h, "u_42")
	})
	step(t, "it starts again after a crash", func(t *testing.T) {
		h.run(t, "systemctl kill --signal QUIT usher") // Go ends as after a panic
		h.await(t, "systemctl show usher | grep -x NRestarts=1; systemctl is-active usher")
	})
	step(t, "the other services survive SIGHUP", func(t *testing.T) {
		hangUpServices(t, h)
	})
	step(t, "root restores a backup", func(t *testing.T) {
		h.run(t, manualBlock(t, "docs/backup.md", "usher backup"))
		addMember(t, h, "u_43")
		awaitMembers(t, h, "u_42", "u_43")
		h.run(t, manualBlock(t, "docs/backup.md", "systemctl stop usher"))
		addMember(t, h, "u_44")
		awaitMembers(t, h, "u_42", "u_44")
	})
	step(t, "a wrong setting fails the start for good", func(t *testing.T) {
		for _, setting := range []string{"USHER_SESSIONS_MAX=0", "USHER_PARTITIONS=3"} {
			h.run(t, "mkdir -p /etc/usher; echo "+setting+" >/etc/usher/usher.env; systemctl reset-failed usher")
			if _, err := h.try("systemctl restart usher"); err == nil {
				t.Errorf("%s: the start succeeded", setting)
			}
			h.awaitGivenUp(t, "usher")
		}
	})
	step(t, "it waits for its address", func(t *testing.T) {
		h.run(t, "echo USHER_HTTP=10.77.0.101:8081 >/etc/usher/usher.env; systemctl start --no-block usher")
		h.addAddressLate(t, "usher", "10.77.0.101")
		h.await(t, "systemctl is-active usher")
		h.run(t, "rm /etc/usher/usher.env")
	})
	step(t, "it follows a renewed certificate", func(t *testing.T) {
		renewSingleNode(t, h)
	})
	step(t, "the unit of 0.6.0 still runs it", func(t *testing.T) {
		const release = "22e106ff"
		old := t.TempDir()
		testutil.Must(t, program.CheckOut(repository, release+":deploy/systemd", old))
		h.box.put(t, old+"/usher.service", "old.service")
		h.before = ""
		h.run(t, `rm /etc/usher/usher.env; cp /share/old.service /etc/systemd/system/usher.service
			systemctl daemon-reload; systemctl restart usher`)
		awaitMembers(t, h, "u_42", "u_44")
	})
}

// issue is the command that writes cert.pem and key.pem for n1, valid for some days.
const issue = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days %d -subj /CN=n1 \
	-addext subjectAltName=DNS:n1 -keyout key.pem -out cert.pem
	`

// hangUpServices runs each long-running client of the node as a unit, and sends it SIGHUP.
func hangUpServices(t *testing.T, h *host) {
	h.run(t, fmt.Sprintf(issue, 2)+`printf 'id,plan\nu_1,pro\n' >users.csv
		echo "crm: {url: 'http://127.0.0.1:9', secret: whsec_$(openssl rand -base64 24)}" >webhooks.yaml
		exec 3<>/dev/tcp/127.0.0.1/4222
		printf 'CONNECT {}\r\nSUB me 1\r\nPUB $JS.API.STREAM.CREATE.ORDERS me 17\r\n{"name":"ORDERS"}\r\n' >&3
		grep --max-count 1 did_create <&3`)
	for command, started := range map[string]string{
		"gateway --https-cert cert.pem --https-key key.pem --metrics 127.0.0.1:9090": "gateway is ready",
		"forward ORDERS --key id --event Ordered":                                    "forwarding ORDERS",
		"webhooks webhooks.yaml --allow-private":                                     "running 1 webhook",
		"sync users.csv --key id --every 1h":                                         "1 row",
	} {
		unit := "usher-" + strings.Fields(command)[0]
		h.run(t, "systemd-run --uid root --same-dir --unit "+unit+" /usr/local/bin/usher "+command)
		h.await(t, "journalctl --unit "+unit+" --grep "+shellQuote(started))
		h.hangUp(t, unit)
	}
	h.run(t, `curl --silent 127.0.0.1:9090/metrics | grep 'usher_certificate_remaining_seconds{flag="https-cert"}'
		systemctl stop 'usher-*'`)
}

// renewSingleNode opens the node to the network, and then replaces its certificate.
func renewSingleNode(t *testing.T, h *host) {
	h.run(t, fmt.Sprintf(issue, 2)+"cp cert.pem /etc/usher/server.pem; cp key.pem /etc/usher/server-key.pem")
	h.run(t, manualBlock(t, "docs/install.md", "USHER_LISTEN=0.0.0.0"))
	if log := h.journal(t, "usher"); !strings.Contains(log, `"ready"`) || strings.Contains(log, "ERROR") {
		t.Errorf("got the log\n%swant a ready node without an error", log)
	}
	// The commands trust only the certificate that was issued last.
	h.before = "export USHER_NATS=tls://n1:4222 USHER_TLS_CA=cert.pem $(grep TOKEN /etc/usher/usher.env)\n"
	h.awaitCertificateLife(t, 2)

	h.run(t, "mv cert.pem first.pem; "+fmt.Sprintf(issue, 90)+"cp cert.pem /etc/usher/server.pem; install -m 600 key.pem /etc/usher/server-key.pem")
	h.await(t, "usher status --tls-ca first.pem; journalctl --unit usher --grep 'cannot reload.*permission denied'")
	h.run(t, "usher status --tls-ca first.pem")

	h.run(t, "chgrp usher-tls /etc/usher/server-key.pem; chmod 640 /etc/usher/server-key.pem")
	h.hangUp(t, "usher")
	awaitMembers(t, h, "u_42", "u_44")
	h.awaitCertificateLife(t, 90)
}
