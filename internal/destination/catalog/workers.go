package catalog

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/work"
)

const (
	ackWaitMin = time.Second
	ackWaitMax = time.Hour
)

// groupFormat describes a worker group's messages, for checks and previews.
func groupFormat(cfg *preset.Config) (*outbound.Format, error) {
	return &outbound.Format{
		Subject:   work.Next(cfg.Name),
		Limits:    preset.Limits{Items: 1},
		Recipient: outbound.ByAddressOrID,
		Encode:    func(m *outbound.Message) ([]byte, error) { return m.MarshalJSON() },
	}, nil
}

// checkGroupFields reports the fields that a worker group cannot have, or that only it can. Any subscriber can take
// a group's work, so a map or a channel would disclose addresses to them.
func (r *reader) checkGroupFields(kind string, cfg *preset.Config, pairs []pair) {
	httpOnly := []string{"url", "params", "secret", "credentials", "headers", "body", "batch", "address", "map"}
	group := cfg.To == preset.Workers
	for _, p := range pairs {
		switch name := p.key.Value; {
		case group && kind != Kind:
			if name == "to" {
				r.reportf(p.value, "a %s cannot send to workers: apply a destination with `to: workers`", kind)
			}
		case group && slices.Contains(httpOnly, name):
			r.reportf(p.key, "workers get each transition as it is, over NATS: remove %s", name)
		case name == "ack_wait" && !group:
			r.reportf(p.key, "ack_wait is for a worker group: add `to: workers`, or remove it")
		case name == "ack_wait" && (cfg.AckWait < ackWaitMin || cfg.AckWait > ackWaitMax):
			r.reportf(p.value, "ack_wait must be from 1s to 1h")
		}
	}
}
