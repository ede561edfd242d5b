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

// probeStream is no stream's name. A message that expects it is refused by
// whichever stream it reaches, which says its own name and stores nothing.
const probeStream = "USHER_PROBE"

// headerProbe has the id of the check that a message belongs to.
const headerProbe = "Usher-Probe"

// CheckMapping finds out, without storing anything, whether the server maps
// what producers publish to the logs of so many partitions, which need not be
// there yet. Only a node's credentials permit it. The error wraps [ErrMapping]
// and has the lines that are needed.
func (c *Conn) CheckMapping(ctx context.Context, partitions int) error {
	var led map[string]string
	err := c.persevere(ctx, c.cfg.Patience, "check the mapping", func() (err error) {
		led, err = c.followProbes(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("check the mapping of %s: %w", subject.EventsAll, err)
	}
	var wrong string
	switch found := partitionsOf(led); {
	case found == partitions:
		return nil
	case found > 0:
		wrong = fmt.Sprintf("they are mapped to %d partitions, but the installation has %d; change the mappings in the server's configuration to these lines", found, partitions)
	case len(led) > 0:
		wrong = "the mapping does not match Usher's partitioning; change the mappings in the server's configuration to these lines"
	default:
		wrong = "there is no mapping; add these lines to the server's configuration (with accounts: to the account's block)"
	}
	return fmt.Errorf("%w: %s and reload it:\n\n%s", ErrMapping, wrong, MappingLines(partitions))
}

// probes are as many keys as tell any two numbers of partitions apart.
func probes() []subject.Token {
	out := make([]subject.Token, 64)
	for n := range out {
		out[n] = subject.Token("usher-probe-" + strconv.Itoa(n))
	}
	return out
}

// followProbes publishes as producers do, and listens to where the server has it go: to
// which subject of a log each subject leads. Those that lead to none are left out.
func (c *Conn) followProbes(ctx context.Context) (map[string]string, error) {
	heard, err := c.nc.SubscribeSync(subject.LogsAll)
	if err != nil {
		return nil, err
	}
	defer func() { _ = heard.Unsubscribe() }() // it fails only with the connection
	id := nuid.Next()
	publish := func(to string) error {
		m := nats.NewMsg(to)
		m.Header.Set(nats.ExpectedStreamHdr, probeStream)
		m.Header.Set(headerProbe, id)
		m.Data = []byte(to)
		return c.nc.PublishMsg(m)
	}
	last := subject.Log(0, subject.KindEvents) // needs no mapping, and comes after all others
	for _, token := range probes() {
		err = errors.Join(err, publish(subject.Events(token)), publish(subject.Traits(token)))
	}
	err = errors.Join(err, publish(last))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.RequestTimeout)
	defer cancel()
	led := make(map[string]string)
	for {
		m, err := heard.NextMsgWithContext(ctx)
		if err != nil {
			// A server does not answer what it refuses to permit: it says so beside.
			if refused := c.nc.LastError(); errors.Is(refused, nats.ErrPermissionViolation) {
				err = refused
			}
			return nil, err
		}
		switch from := string(m.Data); {
		case m.Header.Get(headerProbe) != id: // somebody's event
		case from == last:
			return led, nil
		default:
			led[from] = m.Subject
		}
	}
}

// partitionsOf is the number of partitions that explains where each probe was led, and 0
// if none does.
func partitionsOf(led map[string]string) int {
	for partitions := 1; partitions <= subject.PartitionsMax; partitions++ {
		if leads(led, partitions) {
			return partitions
		}
	}
	return 0
}

func leads(led map[string]string, partitions int) bool {
	for _, token := range probes() {
		p := subject.Partition(token, partitions)
		if led[subject.Events(token)] != subject.Log(p, subject.KindEvents) || led[subject.Traits(token)] != subject.Log(p, subject.KindTraits) {
			return false
		}
	}
	return true
}

// MappingLines is what an external server's configuration needs.
func MappingLines(partitions int) string {
	var b strings.Builder
	b.WriteString("mappings = {\n")
	for _, m := range subject.Mappings(partitions) {
		fmt.Fprintf(&b, "  %q: %q\n", m.Source, m.Destination)
	}
	b.WriteString("}\n")
	return b.String()
}
