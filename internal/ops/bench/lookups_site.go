package bench

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// AudiencesStep is the number of audiences in [workload.Audiences].
	AudiencesStep = 100
	// LookupUsersMax is the number of visitors for each partition that stay active without events, with a margin.
	LookupUsersMax = 1500
	// lookupVisitEvents is the length of each user's visit before the look-ups.
	lookupVisitEvents = 3
)

// lookupSite is the scratch installation of [RunLookups], with its users and the baseline.
type lookupSite struct {
	*LookupSettings
	in       *installation
	constant *process

	audiences       []string // those that the users' events concern
	active, idle    []string // anonymous IDs
	token, writeKey string

	load     *workload.Load
	producer workload.Producer
	sent     int // events since the nodes started
	nextLive int // the index in active of the next live event's sender

	subscriber, constantConn *nats.Conn
}

func newLookupSite(running *system, s *LookupSettings) *lookupSite {
	site := &lookupSite{LookupSettings: s, load: workload.NewLoad(1, 0)}
	site.in = &installation{system: running, CustomerSettings: CustomerSettings{
		Replicas: s.Replicas, Nodes: s.Nodes, Partitions: s.Partitions, Binary: s.Binary, Environment: s.Environment,
		ServeFlags: append([]string{"--http", anyPort, "--gateway", anyPort}, s.ServeFlags...),
	}}
	for i := range s.Users {
		site.active = append(site.active, anonymousID("active", i))
		site.idle = append(site.idle, anonymousID("idle", i))
	}
	return site
}

// anonymousID is about as long as a UUID.
func anonymousID(kind string, n int) string { return fmt.Sprintf("%s-%029d", kind, n) }

// open brings the site to a state without background work. Waiting for visitors to become idle would take a large
// population, so the idle users visit before a restart, and a look-up then brings each into memory.
func (s *lookupSite) open() error {
	return inOrder(
		s.in.prepareProcesses, s.startNodes, s.applyAudiences, s.createCredentials,
		func() error { return s.visit(s.idle) },
		s.in.stopNodes, s.startNodes,
		func() error { return s.visit(s.active) },
		s.saveUsers, s.loadIdleUsers, s.startConstant,
	)
}

func (s *lookupSite) startNodes() (err error) {
	in := s.in
	if err := in.eachNode(in.startNode); err != nil {
		return err
	}
	if in.operator, err = in.connect("operator", 0); err != nil {
		return err
	}
	if s.subscriber, err = in.connect("subscriber", 2); err != nil {
		return err
	}
	nc, err := in.connect("producer", 1)
	if err != nil {
		return err
	}
	if s.producer, err = workload.Plain(nc); err != nil {
		return err
	}
	s.sent = 0
	return in.awaitBalance()
}

// applyAudiences applies the workload's audiences. Any further ones are copies that concern other events, so the
// users' states do not depend on their number.
func (s *lookupSite) applyAudiences() error {
	key := regexp.MustCompile(`(?m)^audience: (\S+)$`)
	event := regexp.MustCompile(`Product \w+|Order Completed|"\*"`)
	for _, match := range key.FindAllStringSubmatch(workload.Audiences, -1) {
		s.audiences = append(s.audiences, match[1])
	}
	documents := []string{workload.Audiences}
	for i := 1; i < s.Audiences/AudiencesStep; i++ {
		renamed := key.ReplaceAllString(workload.Audiences, fmt.Sprintf("$0-copy-%d", i))
		documents = append(documents, event.ReplaceAllStringFunc(renamed, func(name string) string {
			return fmt.Sprintf("Other %s %d", strings.Trim(name, `"*`), i)
		}))
	}
	return s.apply(strings.Join(documents, "---\n"))
}

func (s *lookupSite) apply(definitions string) error {
	return s.in.operate("apply", "--count=false", "--yes", "--wait", "24h", s.in.definitions(definitions))
}

func (s *lookupSite) createCredentials() (err error) {
	if s.token, err = s.output("tokens", "create", "bench"); err != nil {
		return err
	}
	s.writeKey, err = s.output("keys", "create", "bench", "--public")
	return err
}

// output returns the line that an operator's command prints.
func (s *lookupSite) output(args ...string) (string, error) {
	var out strings.Builder
	err := s.in.execute(&out, s.in.asOperator(args)...)
	return strings.TrimSpace(out.String()), err
}

// visit has each user send a short visit, and waits until all are evaluated.
func (s *lookupSite) visit(users []string) error {
	if err := workload.Publish(s.in.ctx, s.producer, s.events(users, lookupVisitEvents)); err != nil {
		return err
	}
	return s.awaitEvaluated()
}

// liveEvents returns the next events of the active visitors, who take turns.
func (s *lookupSite) liveEvents(count int) []workload.Event {
	senders := make([]string, count)
	for i := range senders {
		senders[i] = s.activeKey(s.nextLive + i)
	}
	s.nextLive += count
	return s.events(senders, 1)
}

// events returns anonymous visits, which the caller must send. A gateway serves other keys only with a signed token.
func (s *lookupSite) events(users []string, length int) []workload.Event {
	events := s.load.Visits(users, length)
	for i := range events {
		events[i].Payload = bytes.Replace(events[i].Payload, []byte(`"userId"`), []byte(`"anonymousId"`), 1)
	}
	s.sent += len(events)
	return events
}

func (s *lookupSite) awaitEvaluated() error {
	return s.in.awaitStatus(func(status *node.ClusterStatus) error {
		t := &status.Total
		if int(t.Messages) < s.sent || t.Rejected > 0 || t.Held+t.Unacknowledged > 0 {
			return fmt.Errorf("%d of %d events were read, and %d rejected", t.Messages, s.sent, t.Rejected)
		}
		return nil
	})
}

// saveUsers brings the checkpoints forward, with an edit that affects nobody and that no page sees.
func (s *lookupSite) saveUsers() error {
	before, err := node.Status(s.in.ctx, s.in.operator)
	if err != nil {
		return err
	}
	if err := s.apply(`{audience: unmatched, public: false, when: {event: Never Sent}}`); err != nil {
		return err
	}
	return s.in.awaitStatus(func(status *node.ClusterStatus) error {
		for i := range status.Partitions {
			if p := &status.Partitions[i]; p.CheckpointSeq < before.Partitions[i].Seq {
				return fmt.Errorf("partition %d is saved up to %d of %d", p.Partition, p.CheckpointSeq, before.Partitions[i].Seq)
			}
		}
		return applied(status)
	})
}

// loadIdleUsers looks up each idle user once, and checks that they are then in memory, but not active.
func (s *lookupSite) loadIdleUsers() error {
	kind, client := &lookupKind{request: s.idleProfile}, natsClient{s.in.ctx, s.subscriber}
	if err := parallel.Each(len(s.idle), LookupsInFlight, func(i int) error { return kind.lookUp(client, i) }); err != nil {
		return err
	}
	return s.in.awaitStatus(func(status *node.ClusterStatus) error {
		t := &status.Total
		active := int(t.Activations - t.Passivations)
		activeMax := s.Users + s.Users/10 // on a slow machine, deadlines already wake some
		if t.Sessions < 2*s.Users || active > activeMax {
			return fmt.Errorf("%d users are in memory and %d active, expected %d and about %d", t.Sessions, active, 2*s.Users, s.Users)
		}
		return nil
	})
}

// startConstant starts the baseline. It has an embedded server of its own if the node has one.
func (s *lookupSite) startConstant() (err error) {
	in := s.in
	baseline := &spec{Role: roleConstant, Password: in.password, Partitions: s.Partitions}
	if s.Nodes > 0 {
		baseline.URL = in.urls[0]
		s.constantConn = s.subscriber
	}
	if s.constant, err = in.spawn(baseline, nil); err != nil {
		return err
	}
	if s.constantConn == nil {
		if s.constantConn, err = nats.Connect(s.constant.url, natslink.Options(nats.NoReconnect(), nats.Timeout(stallMax))...); err != nil {
			return err
		}
		in.closers = append(in.closers, s.constantConn.Close)
	}
	return in.await(func() error { // other servers learn of its subscription later
		_, err := natsClient{in.ctx, s.constantConn}.roundTrip(constantSubject, "")
		if errors.Is(err, nats.ErrNoResponders) {
			return errors.New("the baseline does not respond")
		}
		return err
	})
}
