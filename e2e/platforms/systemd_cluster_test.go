//go:build platforms && linux

package platforms

import (
	"fmt"
	"strings"
	"testing"
)

// operator is the machine on which a cluster's folders were written: the box itself.
type operator struct{ box *box }

const asOperator = "cd /share; export USHER_CONFIG=prod/operator\n"

func (o operator) run(t testing.TB, script string) string {
	t.Helper()
	return o.box.run(t, asOperator+script)
}

func (o operator) await(t testing.TB, script string) string {
	t.Helper()
	return o.box.await(t, asOperator+script)
}

func TestSystemdCluster(t *testing.T) {
	hosts := bootHosts(t, 3)
	op := operator{hosts[0].box}
	initialize, _, _ := strings.Cut(manualBlock(t, "docs/scale.md", "usher cluster init n1 n2 n3"), "#")
	op.run(t, "unset USHER_CONFIG; "+initialize+" --partitions 4")
	for _, h := range hosts { // each start returns although the next host is missing
		h.run(t, "install -m 0755 bin/usher /usr/local/bin/usher; cp -rp /share/prod .")
		h.run(t, strings.ReplaceAll(manualBlock(t, "docs/scale.md", "useradd"), "n1", fmt.Sprint("n", h.number)))
	}
	awaitReady(t, hosts...)
	followQuickStart(t, op)
	step(t, "the node stops before its server", func(t *testing.T) {
		restartHost(t, hosts[0])
		awaitMembers(t, op, "u_42")
	})
	step(t, "renewed certificates need no restart", func(t *testing.T) {
		renewCluster(t, op, hosts)
	})
	step(t, "the units wait for their address, but not for a wrong setting", func(t *testing.T) {
		h := hosts[2]
		h.run(t, `systemctl stop usher-node usher-nats; cd /var/lib/usher-cluster; cp nats.conf usher.env /root
			echo 'no_such_setting: 1' >>nats.conf; echo USHER_SESSIONS_MAX=0 >>usher.env; systemctl start usher-nats usher-node`)
		h.awaitGivenUp(t, "usher-nats")
		h.awaitGivenUp(t, "usher-node")
		h.run(t, `cd /var/lib/usher-cluster; sed s/127.0.0.1:8222/10.77.0.103:8222/ /root/nats.conf >nats.conf
			{ cat /root/usher.env; echo USHER_GATEWAY=10.77.0.103:8080; } >usher.env; systemctl start usher-nats usher-node`)
		h.addAddressLate(t, "usher-nats", "10.77.0.103")
		awaitReady(t, h)
		h.await(t, "curl --silent --fail 10.77.0.103:8222/healthz")
	})
	step(t, "a backup replaces the installation", func(t *testing.T) {
		op.await(t, "usher doctor")
		op.run(t, manualBlock(t, "docs/scale.md", "usher backup before.zip"))
		addMember(t, op, "u_43")
		awaitMembers(t, op, "u_42", "u_43")
		for _, h := range hosts {
			h.run(t, "systemctl stop usher-node")
		}
		op.run(t, "usher restore before.zip --replace --config prod/node")
		for _, h := range hosts {
			h.run(t, "systemctl start usher-node")
		}
		awaitReady(t, hosts...)
		addMember(t, op, "u_44")
		awaitMembers(t, op, "u_42", "u_44")
	})
}

func awaitReady(t *testing.T, hosts ...*host) {
	t.Helper()
	for _, h := range hosts {
		h.await(t, "curl --silent --fail-with-body 127.0.0.1:8081/readyz")
	}
}

// restartHost restarts both units as the guide says, and checks the order in which they stopped.
func restartHost(t *testing.T, h *host) {
	t.Helper()
	h.run(t, manualBlock(t, "docs/scale.md", "systemctl restart"))
	log := h.run(t, "journalctl --sync; journalctl --output cat --unit usher-node --unit usher-nats")
	before, _, stopped := strings.Cut(log, "Stopping usher-nats.service")
	if !stopped || !strings.Contains(before, "Stopped usher-node.service") {
		t.Errorf("got the log\n%swant the node stopped before its server begins to stop", log)
	}
	awaitReady(t, h)
}

// renewCluster renews the certificates, and checks what each server presents.
func renewCluster(t *testing.T, op operator, hosts []*host) {
	op.run(t, "usher cluster renew --dir prod")
	for _, h := range hosts {
		name := fmt.Sprint("n", h.number)
		h.run(t, "cp /share/prod/"+name+"/{ca,cert}.pem /var/lib/usher-cluster")
		h.hangUp(t, "usher-nats")
		h.hangUp(t, "usher-node")
		// A route's handshake precedes the protocol, so openssl can make it.
		op.await(t, fmt.Sprintf(`cd prod/%[1]s; want=$(openssl x509 -in cert.pem)
			got=$(openssl s_client -connect %[1]s:6222 -cert cert.pem -key key.pem </dev/null | openssl x509); [[ $got == "$want" ]]`, name))
	}
}
