package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// reference reads one partition's whole log on a single thread, with user states only. The owners must have
// stored its transitions, and its transfers must be in their recipients' logs.
type reference struct {
	*driver
	w         *world
	p         int
	lastTaken map[int]membership.Position // of the last transfer taken, by sender
	taken     map[transferPlace]string    // payloads
	from      map[transferPlace]membership.UserKey
	// found holds the payloads of the remote backfills in this log, and whether each preceded its rule
	// change.
	found map[string]bool
}

// transferPlace identifies a transfer by its source and its destination partition.
type transferPlace struct {
	sender, to int
	position   membership.Position
}

func (w *world) newReference(p int) (*reference, error) {
	sets, err := compileAt(w.bus.Levels, w.bus.Definitions())
	if err != nil {
		return nil, err
	}
	d := newDriverOf(nil, w.userConfig(), sets)
	for revision, set := range d.sets {
		d.sets[revision] = w.configure(set)
	}
	d.current, d.partition, d.logged = d.sets[0], p, true
	d.open = &openLinks{latest: make(map[membership.UserKey]map[membership.UserKey]int64)}
	return &reference{
		driver: d, w: w, p: p, lastTaken: make(map[int]membership.Position),
		taken: make(map[transferPlace]string), from: make(map[transferPlace]membership.UserKey),
		found: make(map[string]bool),
	}, nil
}

// readLog returns the log's expected results.
func (t *reference) readLog(log []partition.Message) (audit.Verdict, error) {
	t.redate = func(revision uint64, in rules.Input) rules.Input {
		of := preparation{t.p, revision}
		if then, explained := t.w.asReplayed(of, in, log); explained {
			return then
		}
		return redated(in, log, t.w.unread[of])
	}
	for i := range log {
		if err := t.message(&log[i]); err != nil {
			return audit.Verdict{}, err
		}
	}
	if err := t.tick(math.MaxInt64); err != nil { // fire the deadlines that are due at the last message
		return audit.Verdict{}, err
	}
	t.w.faults["user flagged by an overdue merge"] += t.open.flagged
	v := audit.Verdict{Rejected: t.rejected}
	for _, p := range t.transitions {
		v.Transitions = append(v.Transitions, audit.Expected{Published: p})
	}
	return v, nil
}

func (t *reference) message(m *partition.Message) error {
	if gone, erased := t.w.removed[logPlace{t.p, m.Seq}]; erased {
		if x := transferOf(&gone); x != nil && x.Position.At >= 0 { // it was received before it was erased
			t.take(x, "")
		}
		t.noteCall(&gone)
	}
	var revision uint64
	switch m.Kind {
	case partition.TransferMessage:
		return t.transfer(m)
	case partition.RulesMessage:
		revision, _ = partition.DecodeRules(m.Payload)
	case partition.EventMessage, partition.TraitsMessage:
		if t.misrouted(m) {
			return t.rejectMessage(m, membership.ReasonMisrouted)
		}
	}
	t.noteCall(m)
	err := t.read(&audit.Message{Seq: m.Seq, Time: m.Time, Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload}, revision)
	var r *membership.Rejection
	if errors.As(err, &r) {
		return t.rejectMessage(m, r.Reason)
	}
	return err
}

func (t *reference) misrouted(m *partition.Message) bool {
	_, err := t.current.DecodeEvent(m.Payload, m.Encoding)
	if m.Kind == partition.TraitsMessage {
		_, err = rules.DecodeTraits(m.Payload, m.Encoding)
	}
	key, _ := rules.KeyOf(m.Payload, m.Encoding)
	return err == nil && partitionOf(string(key)) != t.p
}

func (t *reference) rejectMessage(m *partition.Message, reason string) error {
	t.at = partition.LogTime(t.at, m)
	t.rejected = append(t.rejected, audit.Rejected{Seq: m.Seq, Reason: reason})
	return nil
}

// take records that a transfer was received. It returns false if that or a later one already was.
func (t *reference) take(x *partition.Transfer, payload string) bool {
	if last, known := t.lastTaken[x.Sender]; known && x.Position.Compare(last) <= 0 {
		return false
	}
	t.lastTaken[x.Sender] = x.Position
	t.taken[transferPlace{x.Sender, t.p, x.Position}] = payload
	return true
}

func (t *reference) transfer(m *partition.Message) error {
	t.at = partition.LogTime(t.at, m)
	x := transferOf(m)
	recalled, ordered := x.Recalled() > 0, x.Position.At >= 0
	if ordered && !t.take(x, string(x.Payload)) {
		return nil
	}
	given, err := t.current.DecodeTransfer(x.Payload)
	if err != nil {
		return fmt.Errorf("transfer %d: %w", m.Seq, err)
	}
	if ordered {
		t.from[transferPlace{x.Sender, t.p, x.Position}] = cmp.Or(given.From, t.w.keyAt[logPlace{x.Sender, x.Position.Seq}])
		t.w.links.arrived(given)
	}
	if given.Recalled = recalled; recalled {
		t.found[string(x.Payload)] = t.found[string(x.Payload)] || x.Recalled() > t.revision
		b := &t.w.links
		b.last[given.To] = max(b.last[given.To], given.Link.Rank)
	}
	in := rules.Input{Kind: rules.TransferInput, At: t.at, Seq: m.Seq, Partition: t.p, Transfer: given}
	if recalled {
		t.inputs = append(t.inputs, loggedInput{key: given.To, input: in, remote: x})
	}
	if x.Recalled() > t.revision { // only the change reads it
		return nil
	}
	if recalled && t.at-given.Link.At >= int64(idleRetention) { // its key may have expired since, and then ignores it
		t.w.links.reordered[given.To] = true
	}
	t.sentAt = x.Position.At
	return t.step(given.To, in)
}

// checkTransfers checks that each log received exactly the transfers that were sent to it. Those of erased
// keys cannot be checked.
func (w *world) checkTransfers(threads []*reference) []audit.Difference {
	var out []audit.Difference
	differ := func(kind audit.DifferenceKind, at transferPlace, format string, args ...any) {
		out = append(out, audit.Difference{Kind: kind, Register: fmt.Sprintf("transfer from %d to %d at %s", at.sender, at.to, at.position), Detail: fmt.Sprintf(format, args...)})
	}
	given := make(map[transferPlace]bool)
	for _, t := range threads {
		for _, g := range t.sent {
			at := transferPlace{t.p, partitionOf(string(g.to)), g.position}
			given[at] = true
			w.faults["transfer"]++
			if at.to == t.p {
				w.faults["transfer within a partition"]++
			}
			payload, taken := threads[at.to].taken[at]
			switch {
			case w.unverifiable[g.from]:
			case !taken:
				differ(audit.Lost, at, "%q gives %q something that is not taken", g.from, g.to)
			case payload != "" && payload != string(g.payload):
				differ(audit.Wrong, at, "%q gives %q something else", g.from, g.to)
			}
		}
	}
	for _, t := range threads {
		for at, from := range t.from {
			if !given[at] && !w.unverifiable[from] && len(w.erasures[from]) == 0 {
				differ(audit.Unexpected, at, "%q does not give it", from)
			}
		}
	}
	slices.SortFunc(out, func(a, b audit.Difference) int { return cmp.Compare(a.String(), b.String()) })
	return out
}
