package destination

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	checkName = "destinations"
	// lagWarning is the lag from which doctor warns.
	lagWarning = 5 * time.Minute
	// stoppedLagMax is the lag from which a stopped destination is an error. A restart takes less.
	stoppedLagMax = time.Minute

	consumerAdvice = "start a node if none is running; otherwise NATS refuses the consumer, as the nodes' logs show: raise max_consumers, or delete unused consumers"
)

// Examine returns doctor's findings about the stored destinations and webhooks.
func (s *Service) Examine(ctx context.Context) []bus.Finding {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var findings []bus.Finding
	all, err := s.Statuses(ctx)
	if err == nil {
		findings, err = s.examineChannels(ctx, all)
	}
	if err != nil {
		return []bus.Finding{{Severity: bus.Warning, Check: checkName, Found: "not checked: " + err.Error(), Remedy: natsconf.ReadRemedy(err, s.conn.NATS().LastError())}}
	}
	for i := range all {
		findings = append(findings, all[i].findings()...)
	}
	return slices.Concat(findings, s.examineGaps(ctx, all), s.examineDeferred(ctx), s.examineMornings(ctx))
}

// Lag returns LagSeconds in whole seconds.
func (s *Status) Lag() time.Duration { return time.Duration(s.LagSeconds) * time.Second }

// maxAge returns MaxAgeSeconds, which is 0 unless a stored trigger has a max_age.
func (s *Status) maxAge() time.Duration {
	return time.Duration(math.Round(1000*s.MaxAgeSeconds)) * time.Millisecond
}

// SkippedTotal returns the number of skipped transitions, whatever the reason.
func (c *Counts) SkippedTotal() (n uint64) {
	for _, count := range c.Skipped {
		n += count
	}
	return n
}

// meanwhile says what becomes of the transitions while a destination does not send.
func (s *Status) meanwhile() string {
	switch {
	case s.maxAge() > 0:
		return fmt.Sprintf("entries that wait longer than its max_age of %v expire unsent", audience.Millis(s.maxAge().Milliseconds()))
	case s.To == preset.Workers && s.State == StateOutage:
		return "transitions wait meanwhile, but each overrun of ack_wait uses an attempt"
	case s.Kind == KindWebhook: // only its runner knows its settings
		return "transitions wait meanwhile, up to the max_age in its file, if any"
	}
	return "nothing is lost meanwhile"
}

func (s *Status) findings() []bus.Finding {
	redrive, resume := "`usher destinations redrive "+s.Name+"`", "`usher destinations resume "+s.Name+"`"
	discard, start := "`usher destinations discard "+s.Name+"`", "check the nodes' logs and their --destination flags"
	if s.Kind == KindWebhook {
		redrive, discard = "`usher webhooks FILE --parked`", "`usher webhooks FILE --discard`"
		start = "start `usher webhooks`, or remove its consumer with `nats consumer rm`"
	}
	found := fmt.Sprintf("%s: %d pending, lag %v; %d delivered, %d skipped, %d failed requests",
		s.State, s.Pending, s.Lag(), s.Delivered, s.SkippedTotal(), s.Failures)
	if s.Deferred > 0 {
		found += fmt.Sprintf("; %d deferred until the sending hours so far", s.Deferred)
	}
	if s.MayHaveWaiting() {
		found += "; " + s.WaitingText()
	}
	if s.NoConsumer {
		found, start = string(s.State)+": it has no consumer, so its pending transitions are not counted", consumerAdvice
	}
	if s.LastError != "" {
		found += fmt.Sprintf("; last failure at %s: %s", s.LastErrorAt.Format(time.RFC3339), s.LastError)
	}
	var findings []bus.Finding
	add := func(severity bus.Severity, found, remedy string) {
		findings = append(findings, bus.Finding{Severity: severity, Check: checkName, About: s.Name, Found: found, Remedy: remedy})
	}
	switch {
	case s.State == StateStopped && (s.Problem != "" || s.Lag() >= stoppedLagMax):
		add(bus.Failure, found, cmp.Or(s.Problem, start))
	case s.State == StateStopped:
		add(bus.Warning, found, start)
	case s.State == StateBlocked:
		add(bus.Failure, found, "correct its credentials or address; "+s.meanwhile())
	case s.State == StateDisabled:
		add(bus.Failure, found, "correct its URL, or run "+resume+"; "+s.meanwhile())
	case s.State == StateOutage:
		add(bus.Warning, found, "check the receiver; delivery resumes by itself, and "+s.meanwhile())
	case s.Restored:
		add(bus.Warning, found, s.Problem)
	case s.rulePaused:
		add(bus.Note, found, s.Problem)
	case s.ChannelPaused && !s.Paused:
		add(bus.Note, found, "its channel is paused: run "+ResumeChannelCommand(s.Channel)+"; "+s.meanwhile())
	case s.State == StatePaused:
		add(bus.Note, found, "run "+resume+"; "+s.meanwhile())
	case s.Awaits != nil:
		add(s.awaitSeverity(), found+"; its entries wait, because "+s.Awaits.Reason, s.Awaits.Advice+"; "+s.meanwhile())
	case s.Hold != nil:
		add(holdSeverity(s.Hold), found+"; "+s.HoldText(), HoldAdvice(s.Hold))
	case s.Lag() >= lagWarning && s.To == preset.Workers:
		add(bus.Warning, found, "check that its workers run, and their errors; or start more of them")
	case s.Lag() >= lagWarning || s.Problem != "":
		add(bus.Warning, found, cmp.Or(s.Problem, "check the receiver's errors and rate limit, and the destination's `rate`"))
	default:
		add(bus.Fine, found, "")
	}
	if s.maxAge() > 0 && s.Lag() > s.maxAge() && s.State != StatePaused {
		add(bus.Warning, fmt.Sprintf("entries are expiring: the oldest has waited %v, and max_age is %v", s.Lag(), audience.Millis(s.maxAge().Milliseconds())),
			"to send them late, raise max_age before delivery resumes")
	}
	findings = append(findings, s.badAddressFindings()...)
	findings = append(findings, s.memberFindings()...)
	if s.DeadLetters > 0 {
		add(bus.Warning, fmt.Sprintf("dead letters: %d", s.DeadLetters), "fix the cause, then run "+redrive+"; or drop them with "+discard)
	}
	if s.Gaps > 0 {
		add(bus.Note, fmt.Sprintf("gaps: %d; a user was more than %d transitions ahead, and the older ones were dropped", s.Gaps, gap.Kept),
			"the latest ones were kept, so a mirror is still correct; `linger` or `cooldown` makes an audience change less often")
	}
	return findings
}
