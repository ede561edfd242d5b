package stored

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Installation describes the installation to audit.
type Installation struct {
	Partitions int
	Idle       audience.Millis                 // the session timeout
	Revisions  map[uint64][]audience.Versioned // every rule set that was ever active
	Levels     map[uint64]level.Level          // by revision; the default is the newest
	Models     map[uint64]audit.Models         // by revision

	Upgrades map[int][]audit.Upgrade // by partition
	// Purged is the result of [Logs] from before the last purge, if there was one.
	Purged [][]audit.Message

	// Event, if not nil, is called with the payload of every event of the logs.
	Event func(payload []byte)
}

// shownMax bounds the differences that a report spells out.
const shownMax = 20

// Report is the result of an audit.
type Report struct {
	Messages    int // of the logs
	Transitions int
	ByTime      int // transitions that no message caused
	Merged      int // transitions that an identity merge caused
	Silent      int // transitions by a deadline that are not live, as at a schedule's start
	Uncertain   int // transitions that the auditor is not certain of (audit.Verdict.Certain)
	Copies      int // of events, for entities
	// OfEntities counts the transitions of entities, and EntitiesEdited those of them that an edit caused.
	OfEntities, EntitiesEdited int
	// Loads counts the revisions that change only rows. ByNews and BySilentLoad count their transitions.
	Loads, ByNews, BySilentLoad int

	Differences map[audit.DifferenceKind]int
	Shown       []string // the first differences, as text

	// Delays holds each transition's latency, in ascending order: from the storage of its cause, or from its
	// deadline, to its own storage.
	Delays  []time.Duration
	Slowest string // the transition of the longest delay
	longest time.Duration
}

// Judge audits the installation behind a connection. Nothing may write to it meanwhile.
func Judge(ctx context.Context, nc *nats.Conn, in Installation) (*Report, error) {
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	s := &streams{ctx: ctx, js: js}
	transitions, err := s.transitions(in.Partitions)
	if err != nil {
		return nil, err
	}
	rejected, err := s.rejected()
	if err != nil {
		return nil, err
	}
	logs, err := Logs(ctx, nc, in)
	if err != nil {
		return nil, err
	}
	for p := range logs {
		if in.Event != nil {
			for i := range logs[p] {
				if logs[p][i].Kind == subject.KindEvents {
					in.Event(logs[p][i].Payload)
				}
			}
		}
	}
	verdicts, err := in.audit(logs)
	if err != nil {
		return nil, fmt.Errorf("audit: %w", err)
	}
	r := &Report{Differences: map[audit.DifferenceKind]int{}}
	for p := range verdicts {
		r.addPartition(p, &verdicts[p], logs[p], transitions[p], rejected[p])
		r.addLoads(in.Models, logs[p], transitions[p])
	}
	for _, content := range in.Models {
		if content.Load {
			r.Loads++
		}
	}
	slices.Sort(r.Delays)
	return r, nil
}

// Logs returns each partition's log, beginning with its purged messages.
func Logs(ctx context.Context, nc *nats.Conn, in Installation) ([][]audit.Message, error) {
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	s := &streams{ctx: ctx, js: js}
	logs := make([][]audit.Message, in.Partitions)
	copy(logs, in.Purged)
	for p, earlier := range logs {
		retained, err := s.log(p)
		if err != nil {
			return nil, err
		}
		isRetained := func(m audit.Message) bool { return len(retained) > 0 && m.Seq >= retained[0].Seq }
		logs[p] = append(slices.DeleteFunc(slices.Clone(earlier), isRetained), retained...)
	}
	return logs, nil
}

// audit audits all logs together, because they send transfers to each other.
func (in *Installation) audit(logs [][]audit.Message) ([]audit.Verdict, error) {
	var cfgs []audit.Config
	var messages []iter.Seq[audit.Message]
	for p := range logs {
		cfgs = append(cfgs, audit.Config{
			Partition: p, Partitions: in.Partitions, Idle: in.Idle,
			Revisions: in.Revisions, Levels: in.Levels, Models: in.Models, Upgrades: in.Upgrades[p],
		})
		messages = append(messages, slices.Values(logs[p]))
	}
	return audit.Installation(cfgs, messages)
}

func (r *Report) addPartition(p int, verdict *audit.Verdict, log []audit.Message, transitions []transition, rejected []audit.Rejected) {
	published := make([]membership.Published, len(transitions))
	for i := range transitions {
		published[i] = transitions[i].Published
	}
	expected, certain := verdict.Certain(published)
	differences := audit.Compare(expected, certain)
	differences = append(differences, audit.CompareRejected(verdict.Rejected, rejected)...)
	differences = append(differences, verdict.Transfers...)
	for _, d := range differences {
		r.Differences[d.Kind]++
		if len(r.Shown) < shownMax {
			r.Shown = append(r.Shown, fmt.Sprintf("partition %d: %s", p, d))
		}
	}
	r.Messages, r.Copies = r.Messages+len(log), r.Copies+verdict.Copies
	r.Transitions += len(transitions)
	r.ByTime += byTime(published)
	r.Uncertain += len(published) - len(certain)
	for i := range published {
		if published[i].Cause == membership.CauseMerge {
			r.Merged++
		}
		if published[i].Position.Seq == 0 && !published[i].Live() {
			r.Silent++
		}
		if published[i].Scope == "" {
			continue
		}
		if r.OfEntities++; published[i].Cause == membership.CauseRuleChanged {
			r.EntitiesEdited++
		}
	}
	r.addDelays(log, transitions)
}

// addLoads counts the transitions that the loads in a log have caused.
func (r *Report) addLoads(models map[uint64]audit.Models, log []audit.Message, transitions []transition) {
	loads := make(map[uint64]bool) // by sequence
	for i := range log {
		var change struct{ Revision uint64 }
		if log[i].Kind == subject.KindRules && json.Unmarshal(log[i].Payload, &change) == nil {
			loads[log[i].Seq] = models[change.Revision].Load
		}
	}
	for i := range transitions {
		switch t := &transitions[i]; {
		case !loads[t.Position.Seq]:
		case t.Live():
			r.ByNews++
		default:
			r.BySilentLoad++
		}
	}
}

func byTime(published []membership.Published) int {
	n := 0
	for i := range published {
		switch published[i].Cause {
		case membership.CauseWindow, membership.CauseSessionEnd, membership.CauseDeadline, membership.CauseExpired:
			n++
		}
	}
	return n
}

// addDelays records each transition's latency.
func (r *Report) addDelays(log []audit.Message, transitions []transition) {
	stored := make(map[uint64]int64, len(log))
	for i := range log {
		stored[log[i].Seq] = log[i].Time
	}
	for i := range transitions {
		t := &transitions[i]
		since := time.UnixMilli(t.Position.At).UnixNano()
		if t.Position.Seq > 0 {
			since = stored[t.Position.Seq]
		}
		delay := time.Duration(t.stored - since)
		r.Delays = append(r.Delays, delay)
		if delay > r.longest {
			r.longest = delay
			r.Slowest = fmt.Sprintf("%s of %s, n %d, at %s, cause %s", t.Key, t.Audience, t.N, membership.FormatTime(t.Position.At), t.Cause)
		}
	}
}

// Longest is the longest delay.
func (r *Report) Longest() time.Duration { return r.longest }

// Quantile is the delay that a share of the transitions did not exceed.
func (r *Report) Quantile(share float64) time.Duration {
	if len(r.Delays) == 0 {
		return 0
	}
	return r.Delays[min(int(share*float64(len(r.Delays))), len(r.Delays)-1)]
}

// String summarizes the report in one line.
func (r *Report) String() string {
	return fmt.Sprintf("lost %d doubled %d wrong %d longest %d ms",
		r.Differences[audit.Lost], r.Differences[audit.Doubled],
		r.Differences[audit.Wrong]+r.Differences[audit.Unexpected], r.Longest().Milliseconds())
}
