package destination

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

const (
	checkConsumers = "consumers"
	// stuckDeliveries is how often a consumer with a full window has had each of its transitions, on average, when it
	// counts as stuck. A restart or a failover takes fewer.
	stuckDeliveries = 5
)

// Consumer is the progress of a client's durable consumer of the transitions. A subscriber who knows its name can
// read from it.
type Consumer struct {
	Name        string  `json:"name" doc:"Its name in NATS. The Go SDK's are NAME_AUDIENCE."`
	Pending     uint64  `json:"pending" doc:"Transitions that are not yet acknowledged or dead-lettered."`
	LagSeconds  float64 `json:"lagSeconds" doc:"The age of the oldest pending transition."`
	DeadLetters uint64  `json:"deadLetters" doc:"Dead letters that wait for a redrive."`
	Stuck       bool    `json:"stuck,omitempty" doc:"It gets the same transitions again and again, and no others."`

	info *jetstream.ConsumerInfo
}

// Lag returns LagSeconds in whole seconds.
func (c *Consumer) Lag() time.Duration { return time.Duration(c.LagSeconds) * time.Second }

// Consumers returns the durable consumers that belong to no destination, by name. It needs an operator's permissions.
func Consumers(ctx context.Context, nc *nats.Conn) ([]Consumer, error) {
	js, _ := jetstream.New(nc) // only an option can fail
	in, err := inspect(ctx, js)
	if err != nil {
		return nil, err
	}
	all := make([]Consumer, len(in.clients))
	for i, info := range in.clients {
		s := Status{Name: info.Name}
		if err := in.fill(ctx, &s, info); err != nil {
			return nil, err
		}
		all[i] = Consumer{
			Name: s.Name, Pending: s.Pending, LagSeconds: s.LagSeconds, DeadLetters: s.DeadLetters, Stuck: stuck(info),
			info: info,
		}
	}
	slices.SortFunc(all, func(a, b Consumer) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// stuck reports whether redeliveries fill a consumer's window.
func stuck(info *jetstream.ConsumerInfo) bool {
	window := info.Config.MaxAckPending
	if window <= 0 || info.NumAckPending < window || info.NumRedelivered < window {
		return false
	}
	return info.Delivered.Consumer >= info.AckFloor.Consumer+uint64(stuckDeliveries*window)
}

// ExamineConsumers returns doctor's findings about the [Consumers].
func ExamineConsumers(ctx context.Context, nc *nats.Conn) (findings []bus.Finding) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all, err := Consumers(ctx, nc)
	if err != nil {
		return []bus.Finding{{
			Severity: bus.Note, Check: checkConsumers,
			Found: "backlogs not checked: " + err.Error(), Remedy: natsconf.ReadRemedy(err, nc.LastError()),
		}}
	}
	for i := range all {
		findings = append(findings, all[i].findings()...)
		findings = append(findings, clientMemberFindings(all[i].info)...)
	}
	return findings
}

func (c *Consumer) findings() (findings []bus.Finding) {
	add := func(severity bus.Severity, found, remedy string) {
		f := bus.Finding{Severity: severity, Check: checkConsumers, About: c.Name, Found: found, Remedy: remedy}
		findings = append(findings, f)
	}
	backlog := fmt.Sprintf("%d pending, lag %v", c.Pending, c.Lag())
	switch {
	case c.Stuck:
		add(bus.Warning, "stuck on transitions that it gets again and again: "+backlog,
			"fix its handler, or have it respond +TERM; in a worker group, one user's failure delays no other")
	case c.Lag() >= lagWarning:
		add(bus.Warning, backlog, "check that its client runs and keeps up, or remove it with `nats consumer rm`")
	default:
		add(bus.Fine, backlog, "")
	}
	if c.DeadLetters > 0 {
		add(bus.Warning, fmt.Sprintf("dead letters: %d", c.DeadLetters),
			"fix the cause, then redrive them: see docs/operations.md#durable-consumers")
	}
	return findings
}
