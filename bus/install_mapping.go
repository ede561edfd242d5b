package bus

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/bus/subject"
)

// probeStream is a name that no stream has. Any stream refuses a message that expects it, so the response
// reveals the stream's name and nothing is stored.
const probeStream = "USHER_PROBE"

// headerProbe has the id of the check that a message belongs to.
const headerProbe = "Usher-Probe"

// CheckMapping checks, without storing anything, that the server maps producers' subjects to the logs of that
// many partitions. The logs need not exist yet. It needs a node's credentials. The error wraps [ErrMapping]
// and includes the required configuration lines.
func (c *Conn) CheckMapping(ctx context.Context, partitions int) error {
	routes, err := c.followProbes(ctx)
	if err != nil {
		return err
	}
	return checkRoutes(routes, partitions)
}

func checkRoutes(routes map[string]string, partitions int) error {
	var wrong string
	switch found := partitionsOf(routes); {
	case found == partitions:
		return nil
	case found > 0:
		wrong = fmt.Sprintf("they are mapped to %d partitions, but the installation has %d; change the mappings in the server's configuration to these lines", found, partitions)
	case len(routes) > 0:
		wrong = "the mapping does not match Usher's partitioning; change the mappings in the server's configuration to these lines"
	default:
		wrong = "there is no mapping. " + ownAccount + "; add these lines to the server's configuration (with accounts: to the account's block)"
	}
	return fmt.Errorf("%w: %s and reload it:\n\n%s", ErrMapping, wrong, MappingLines(partitions))
}

// probes returns enough keys to distinguish any two partition counts.
func probes() []subject.Token {
	out := make([]subject.Token, 64)
	for n := range out {
		out[n] = subject.Token("usher-probe-" + strconv.Itoa(n))
	}
	return out
}

// followProbes publishes on producers' subjects, and returns the log subject that the server maps each one
// to. Unmapped subjects are omitted.
func (c *Conn) followProbes(ctx context.Context) (map[string]string, error) {
	routes, err := retried(ctx, c, "check the mapping", func() (map[string]string, error) { return c.followProbesOnce(ctx) })
	if err != nil {
		return nil, fmt.Errorf("check the mapping of %s: %w", subject.EventsAll, err)
	}
	return routes, nil
}

func (c *Conn) followProbesOnce(ctx context.Context) (map[string]string, error) {
	sub, err := c.nc.SubscribeSync(subject.LogsAll)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only with the connection
	id := nuid.Next()
	publish := func(to string) error {
		m := nats.NewMsg(to)
		m.Header.Set(nats.ExpectedStreamHdr, probeStream)
		m.Header.Set(headerProbe, id)
		m.Data = []byte(to)
		return c.nc.PublishMsg(m)
	}
	last := subject.Log(0, subject.KindEvents) // needs no mapping, and arrives after all others
	for _, token := range probes() {
		err = errors.Join(err, publish(subject.Events(token)), publish(subject.Traits(token)))
	}
	err = errors.Join(err, publish(last))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.RequestTimeout)
	defer cancel()
	routes := make(map[string]string)
	for {
		m, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			// The server does not answer a denied publish; it reports the violation separately.
			if refused := c.nc.LastError(); errors.Is(refused, nats.ErrPermissionViolation) {
				err = refused
			}
			return nil, err
		}
		switch from := string(m.Data); {
		case m.Header.Get(headerProbe) != id: // a real event, or another check's probe
		case from == last:
			return routes, nil
		default:
			routes[from] = m.Subject
		}
	}
}

// partitionsOf returns the partition count that explains the probes' routes, or 0 if none does.
func partitionsOf(routes map[string]string) int {
	for partitions := 1; partitions <= subject.PartitionsMax; partitions++ {
		if matchesPartitions(routes, partitions) {
			return partitions
		}
	}
	return 0
}

func matchesPartitions(routes map[string]string, partitions int) bool {
	for _, token := range probes() {
		p := subject.Partition(token, partitions)
		if routes[subject.Events(token)] != subject.Log(p, subject.KindEvents) || routes[subject.Traits(token)] != subject.Log(p, subject.KindTraits) {
			return false
		}
	}
	return true
}

// MappingLines returns the subject mappings for an external server's configuration.
func MappingLines(partitions int) string {
	var b strings.Builder
	b.WriteString("mappings = {\n")
	for _, m := range subject.Mappings(partitions) {
		fmt.Fprintf(&b, "  %q: %q\n", m.Source, m.Destination)
	}
	b.WriteString("}\n")
	return b.String()
}
