//go:build alerts

package alerts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// receiver starts an HTTP receiver. It returns the nodes' flag that allows it, and a trigger's fields.
func receiver(t *testing.T) (allow, trigger string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	return "--destination-allow-private=" + server.Listener.Addr().String(), "audience: buyers\nmode: trigger\nurl: " + server.URL + "\n"
}

func (in *installation) editStream(name string, edit func(*jetstream.StreamConfig)) {
	in.t.Helper()
	js := in.jetStream()
	stream, err := js.Stream(in.t.Context(), name)
	testutil.Must(in.t, err)
	config := stream.CachedInfo().Config
	edit(&config)
	_, err = js.UpdateStream(in.t.Context(), config)
	testutil.Must(in.t, err)
}

// publish stores a user's order.
func (in *installation) publish(user int) {
	in.t.Helper()
	js := in.jetStream()
	to, body := order(user)
	testutil.Eventually(in.t, func() error {
		_, err := js.Publish(in.t.Context(), to, body)
		return err
	})
}

func TestHealthyClusterAndRollingRestartRaiseNothing(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{Servers: 3, Partitions: 4})
	allow, trigger := receiver(t)
	in.addNode(allow)
	in.addNode(allow)
	in.apply(buyers, "destination: mail\n"+trigger)
	p := in.monitor(1)
	p.awaitHealthy()
	for i, n := range in.nodes {
		n.stop(t)
		in.publish(i)
		n.start(t)
	}
	for i := range in.servers.Len() {
		in.servers.Server(i).Stop()
		in.servers.Server(i).Start()
		in.servers.AwaitReady(t)
		in.publish(len(in.nodes) + i)
	}
	const checked = `min(timestamp(usher_doctor_age_seconds) - usher_doctor_age_seconds) > %d`
	for range 2 { // the second check began after the restart
		p.await(fmt.Sprintf(checked, time.Now().Unix()+1))
	}
	p.awaitHealthy()
	p.await(`usher_destination_delivered_total > 0 and usher_destination_pending == 0`)
	// Nothing is even pending, except that five events make a poor percentile for the next five minutes.
	p.await(`count(usher_doctor_findings{check="members"}) == 2 unless on () last_over_time(ALERTS{alertname!="UsherSlow"}[30s])`)
	p.wantNone(`last_over_time(ALERTS{alertstate="firing"}[1h])`)
}

func TestLostServerAlertsUntilItIsReplaced(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{Servers: 3, Partitions: 4})
	in.addNode()
	p := in.monitorHealthy()
	in.servers.Server(2).Kill()
	p.awaitAlert("UsherDoctorError", `check="replicas"`)

	in.servers.Server(2).Replace("n4")
	in.servers.AwaitReady(t)
	findings := in.awaitDoctor(bus.Failure, "replicas", "replaced under a new name")
	if has(findings, bus.Warning, "shards", "EVACUATE") {
		t.Errorf("got %v, want no advice to evacuate", findings)
	}
	p.awaitAlert("UsherDoctorError", `check="replicas"`)

	system := in.servers.Connect(t, "system")
	testutil.Eventually(t, func() error {
		response, err := system.Request("$JS.API.SERVER.REMOVE", []byte(`{"peer":"n3"}`), testutil.Timeout/10)
		if err == nil && !strings.Contains(string(response.Data), `"success":true`) {
			return fmt.Errorf("remove n3: got %s, want success", response.Data)
		}
		return err
	})
	p.awaitHealthy()
	in.awaitDoctor(bus.Fine, "shards", "n4 100%")
}

func TestLostMajorityIsCriticalAndNotReady(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{Servers: 3})
	n := in.addNode()
	p := in.monitorHealthy()
	in.servers.Server(1).Kill()
	in.servers.Server(2).Kill()
	p.awaitAlert("UsherLeaseExpired", `severity="critical"`)
	p.await(`usher_nats_connected == 1 and usher_ready == 0`)
	n.awaitReadyz(t, http.StatusServiceUnavailable)
	in.awaitDoctor(bus.Failure, "jetstream", "majority")

	in.servers.Server(1).Start()
	in.servers.AwaitReady(t)
	n.awaitReadyz(t, http.StatusOK)
	in.servers.Server(2).Replace("n3")
	in.servers.AwaitReady(t)
	p.awaitHealthy()
}

func TestDeadAndVanishedNodesAlertButGatewaysAreNotNodes(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{})
	n := in.addNode()
	p := in.monitorHealthy()
	metrics := testnet.FreeAddress(t)
	gateway := program.Start(t, exec.Command(*binary, append([]string{"gateway", "--listen", "127.0.0.1:0", "--metrics", metrics}, in.login("gateway")...)...))
	p.discover("usher-gateway", metrics)
	p.await(`up{job="usher-gateway"} == 1`)
	gateway.Kill(t)
	p.awaitAlert("UsherAllGatewaysDown", "")
	p.wantNone(`ALERTS{alertname=~"UsherDown|UsherAllDown"}`)

	n.Kill(t)
	if findings := in.awaitDoctor(bus.Failure, "members", "no node is running"); has(findings, bus.Fine, "members", "") {
		t.Errorf("got %v, want no ok of the members", findings)
	}
	p.awaitAlert("UsherAllDown", `job="usher"`)
	p.discover("usher")
	p.await(`absent(up{job="usher"}) unless on () ALERTS{alertname="UsherDown"}`)
	p.awaitAlert("UsherAllDown", `job="usher"`)
}

func TestWrongSecretsKeyAlertsUntilItIsCorrected(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{})
	n := in.addNode()
	in.run("operator", "a-token-of-the-receiver", "secrets", "set", "crm", "--host", "crm.example.com")
	n.stop(t)
	n.key = strings.ToUpper(secretsKey)
	n.start(t)
	p := in.monitor(*speedup)
	p.awaitAlert("UsherDoctorError", `name="secret_unreadable"`)
	n.stop(t)
	n.key = secretsKey
	n.start(t)
	p.awaitHealthy()
}

func TestRestoredTriggerAlertsUntilItIsResumed(t *testing.T) {
	t.Parallel()
	allow, trigger := receiver(t)
	original := startServers(t, servers.Config{})
	n := original.addNode(allow)
	original.apply(buyers, "destination: mail\n"+trigger)
	backup := filepath.Join(t.TempDir(), "backup.zip")
	original.run("usher", "", "backup", backup)
	n.stop(t)

	in := startServers(t, servers.Config{})
	in.run("usher", "", "restore", backup)
	in.addNode(allow)
	p := in.monitor(*speedup)
	p.awaitAlert("UsherDoctorWarning", `check="destinations", name="mail"`)
	in.run("operator", "", "destinations", "resume", "mail")
	p.awaitHealthy()
}

func TestDestinationBeyondMaxConsumersAlerts(t *testing.T) {
	t.Parallel()
	allow, trigger := receiver(t)
	in := startServers(t, servers.Config{})
	in.addNode(allow)
	in.apply(buyers, "destination: first\n"+trigger)
	p := in.monitorHealthy()
	in.editStream(subject.StreamTransitions, func(c *jetstream.StreamConfig) { c.MaxConsumers = 1 })
	in.apply("destination: second\n" + trigger)
	in.publish(1)
	p.awaitAlert("UsherDoctorError", `check="destinations", name="second"`)
	if findings := in.awaitDoctor(bus.Failure, "destinations", "max_consumers"); has(findings, bus.Failure, "destinations", "0 pending") {
		t.Errorf("got %v, want no count of pending transitions", findings)
	}
	in.editStream(subject.StreamTransitions, func(c *jetstream.StreamConfig) { c.MaxConsumers = -1 })
	p.await(`usher_destination_delivered_total{destination="second"} == 1`)
}

func TestAlarmBeforeTheFirstScrapeAlerts(t *testing.T) {
	t.Parallel()
	in := startServers(t, servers.Config{})
	n := in.addNode()
	in.apply(buyers)
	n.stop(t)
	in.publish(1)
	log, err := in.jetStream().Stream(t.Context(), subject.LogStream(subject.Partition("u1", in.partitions)))
	testutil.Must(t, err)
	testutil.Must(t, log.Purge(t.Context()))
	in.publish(1)
	n.start(t)
	in.monitor(*speedup).awaitAlert("UsherAlarm", `kind=~"log_gap|log_tail_lost"`)
}
