package sim

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
)

// partitioned runs a case with its keys in several partitions. Each transfer is delayed by a number of
// messages that is drawn from its source position.
type partitioned struct {
	seed  uint64
	logs  [partitions][]audit.Message
	reads [partitions]*driver
	ways  [partitions][partitions][]inTransit // from, to
	gave  [partitions]int                     // how many of driver.sent have departed
	next  int                                 // index of the case's next message
}

// inTransit is a transfer that has not arrived yet.
type inTransit struct {
	payload []byte
	before  int // the message of the case before which it arrives
}

// arrivalMax is by how many messages of a case a transfer may be late.
const arrivalMax = 4

// TestDifferentialApart is TestDifferential with merged keys in several partitions, on a third as many cases.
func TestDifferentialApart(t *testing.T) {
	first, last := *firstCaseFlag, *firstCaseFlag+int64(*casesFlag)/3
	if *caseFlag >= 0 {
		first, last = *caseFlag, *caseFlag+1
	}
	judged, certain, failed := 0, 0, 0
	for seed := first; seed < last && failed < 5; seed++ {
		c := drawDifferential(uint64(seed), drawn())
		v, err := c.comparePartitioned(uint64(seed))
		judged, certain = judged+v.stored, certain+v.certain
		if err == nil && len(v.diffs) == 0 {
			continue
		}
		failed++
		t.Errorf("case %d: %v\n%s", seed, err, lines(v.diffs))
		if testing.Verbose() && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool {
				v, err := c.comparePartitioned(uint64(seed))
				return err == nil && len(v.diffs) > 0
			})
			v, _ := small.comparePartitioned(uint64(seed))
			t.Logf("and as little of it as still differs:\n%s%s", small, lines(v.diffs))
		}
	}
	t.Logf("%d cases, %d transitions, %d of them certain", last-first, judged, certain)
	if *caseFlag < 0 && certain*10 < judged*9 {
		t.Error("of more than a tenth of the transitions the auditor is not certain")
	}
}

// partitionedResult is the outcome of a case.
type partitionedResult struct {
	diffs           []audit.Difference
	stored, certain int // transitions
	drivers         [partitions]*driver
}

// newPartitioned returns the case's partitions, with empty logs.
func (c *differentialCase) newPartitioned(seed uint64) (*partitioned, error) {
	a := &partitioned{seed: seed}
	sets, err := compileAt(c.levels, c.revisions)
	if err != nil {
		return nil, err
	}
	for p := range partitions {
		d := newDriverOf(nil, session.Config{NoActivity: generate.NoActivity()}, maps.Clone(sets))
		c.configure(d)
		d.partition, d.logged = p, true
		a.reads[p] = d
	}
	return a, nil
}

// comparePartitioned is compare with the keys in several partitions.
func (c *differentialCase) comparePartitioned(seed uint64) (partitionedResult, error) {
	a, err := c.newPartitioned(seed)
	if err != nil {
		return partitionedResult{}, err
	}
	for i := range c.log {
		if err := a.add(&c.log[i], c.applied[c.log[i].Seq]); err != nil {
			return partitionedResult{}, err
		}
	}
	return a.compare(c)
}

// add appends a message to the log of its key, or to all.
func (a *partitioned) add(m *audit.Message, revision uint64) error {
	a.next++
	if err := a.arrive(m.Time); err != nil {
		return err
	}
	if revision > 0 {
		a.recall(m, revision)
	}
	for p := range partitions {
		key, _ := rules.KeyOf(m.Payload, m.Encoding)
		if len(m.Payload) > rules.EventMax { // its withdrawals count
			key, _ = rules.SenderOf(m.Payload)
		}
		mine := p == 0
		if key != "" {
			mine = partitionOf(string(key)) == p
		}
		if m.Kind != subject.KindRules && m.Kind != subject.KindTick && !mine {
			continue
		}
		own := a.append(p, *m)
		if err := a.reads[p].read(own, revision); err != nil {
			return err
		}
		a.depart(p)
	}
	return nil
}

// recall appends the anonymous history that the next rule change backfills to its users' logs.
func (a *partitioned) recall(m *audit.Message, revision uint64) {
	for p, d := range a.reads {
		if d.remote = nil; revision <= d.revision {
			continue
		}
		d.rules = m.Payload
		d.backfills(rules.Input{Kind: rules.RulesInput, At: max(d.at, m.Time/millisecond), Seq: m.Seq}, d.sets[revision])
		for _, g := range d.remote {
			x := &partition.Transfer{Sender: p, Position: partition.RecallPosition(revision, g.Span), Payload: g.Payload}
			q := partitionOf(string(g.To))
			own := a.append(q, audit.Message{Time: m.Time, Kind: subject.KindTransfers, Payload: partition.EncodeTransfer(x)})
			to := a.reads[q]
			to.at = max(to.at, own.Time/millisecond)
			in := rules.Input{Kind: rules.TransferInput, At: to.at, Seq: own.Seq}
			to.inputs = append(to.inputs, loggedInput{key: g.To, input: in, remote: x})
		}
	}
}

func (a *partitioned) append(p int, m audit.Message) *audit.Message {
	m.Seq = uint64(len(a.logs[p]) + 1)
	a.logs[p] = append(a.logs[p], m)
	return &a.logs[p][m.Seq-1]
}

// depart puts the new transfers of partition p in transit.
func (a *partitioned) depart(p int) {
	d := a.reads[p]
	for ; a.gave[p] < len(d.sent); a.gave[p]++ {
		g := d.sent[a.gave[p]]
		q := partitionOf(string(g.to))
		way := &a.ways[p][q]
		before := a.next + 1 + generate.New(a.seed, g.position.Seq).IntN(arrivalMax)
		if n := len(*way); n > 0 {
			before = max(before, (*way)[n-1].before)
		}
		payload := partition.EncodeTransfer(&partition.Transfer{Sender: p, Position: g.position, Payload: g.payload})
		*way = append(*way, inTransit{payload, before})
	}
}

// arrive stores the transfers that are due.
func (a *partitioned) arrive(now int64) error {
	for again := true; again; {
		again = false
		for p := range partitions {
			for q := range partitions {
				way := &a.ways[p][q]
				if len(*way) == 0 || (*way)[0].before > a.next {
					continue
				}
				m := a.append(q, audit.Message{Time: now, Kind: subject.KindTransfers, Payload: (*way)[0].payload})
				*way, again = (*way)[1:], true
				if err := a.take(q, m); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (a *partitioned) take(p int, m *audit.Message) error {
	d := a.reads[p]
	d.at = max(d.at, m.Time/millisecond)
	x, err := partition.DecodeTransfer(m.Payload)
	if err != nil {
		return err
	}
	t, err := d.current.DecodeTransfer(x.Payload)
	if err != nil {
		return fmt.Errorf("transfer %d: %w", m.Seq, err)
	}
	if d.sentAt = 0; t.Kind == rules.CopyTransfer {
		d.sentAt = x.Position.At
	}
	err = d.step(t.To, rules.Input{Kind: rules.TransferInput, At: d.at, Seq: m.Seq, Partition: p, Transfer: t})
	a.depart(p)
	return err
}

// compare audits all logs together.
func (a *partitioned) compare(c *differentialCase) (partitionedResult, error) {
	last := c.log[len(c.log)-1].Time
	for range 20 {
		a.next += arrivalMax
		if err := a.arrive(last); err != nil {
			return partitionedResult{}, err
		}
	}
	cfgs, logs := make([]audit.Config, partitions), make([]iter.Seq[audit.Message], partitions)
	for p := range partitions {
		cfgs[p] = audit.Config{Partition: p, Partitions: partitions, Revisions: c.revisions, NoActivity: generate.NoActivity(), Channels: c.auditedChannels()}
		cfgs[p].Models = c.rows.audited()
		cfgs[p].Levels = c.levels
		logs[p] = slices.Values(a.logs[p])
	}
	verdicts, err := audit.Installation(cfgs, logs)
	if err != nil {
		return partitionedResult{}, err
	}
	v := partitionedResult{diffs: verdicts[0].Transfers, drivers: a.reads}
	for p := range partitions {
		certain, kept := verdicts[p].Certain(a.reads[p].transitions)
		v.diffs = append(v.diffs, audit.Compare(certain, kept)...)
		v.diffs = append(v.diffs, a.reads[p].compareMeasurements(&verdicts[p])...)
		v.stored, v.certain = v.stored+len(a.reads[p].transitions), v.certain+len(kept)
	}
	return v, nil
}
