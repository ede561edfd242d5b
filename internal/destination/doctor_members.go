package destination

import (
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// mayLackMembers reports whether Usher created a consumer with last_per_subject, when there were transitions.
func mayLackMembers(info *jetstream.ConsumerInfo) bool {
	began, _ := strconv.ParseUint(info.Config.Metadata[beganKey], 10, 64) // 0 if absent
	return startedWithList(info) && began > 1                             // no transition has the first sequence
}

const lacksMembers = "it may have missed some of the members with which it started, because 0.7.0 or earlier created it"

// memberFindings names a mirror that may have missed members.
func (s *Status) memberFindings() []bus.Finding {
	if !s.mayLackMembers || s.Mode == preset.Trigger {
		return nil
	}
	remedy := "add a second mirror with another name and `from: members`, and delete this one once both have drained"
	switch {
	case s.Kind == KindWebhook:
		remedy = "add a second webhook with another name and `from: members`; " +
			"once both have drained, remove this one, and its consumer with `nats consumer rm`"
	case s.To == preset.Workers:
		remedy = "add a second group with another name and `from: members`, run workers for it, " +
			"and delete this one once both have drained"
	}
	return []bus.Finding{{Severity: bus.Warning, Check: checkName, About: s.Name, Found: lacksMembers, Remedy: remedy}}
}

// clientMemberFindings names a client's consumer that may have missed members.
func clientMemberFindings(info *jetstream.ConsumerInfo) []bus.Finding {
	f := bus.Finding{Check: checkConsumers, About: info.Name}
	switch {
	case mayLackMembers(info):
		f.Severity, f.Found = bus.Warning, lacksMembers
		f.Remedy = "upgrade its Go SDK, call Consume with another name and FromMembers, " +
			"and delete this one with DeleteConsumer once both have drained"
	case startedWithList(info) && info.Config.Metadata[beganKey] == "":
		f.Severity = bus.Note
		f.Found = "it started with last_per_subject, which misses members if a pull has max_bytes or the consumer is pinned"
		f.Remedy = `in that case, add a second consumer with the policy "all", and delete this one once both have drained`
	default:
		return nil
	}
	return []bus.Finding{f}
}
