package partition_test

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var rewrite = flag.Bool("rewrite", false, "write what the scripts give as what they should give")

// TestScripts runs testdata/*.txt. In a script each line that begins with
// "> " is one input, and the lines below it are the effects it should have.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("scripts: %v, %d found", err, len(files))
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScript(t, file) })
	}
}

func runScript(t *testing.T, file string) {
	t.Helper()
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s := &script{snapshots: map[string][]byte{}}
	var got strings.Builder
	lines := bufio.NewScanner(strings.NewReader(string(want)))
	for lines.Scan() {
		line := lines.Text()
		switch {
		case strings.HasPrefix(line, "> "):
			fmt.Fprintln(&got, line)
			for _, e := range s.step(t, strings.Fields(line[2:])) {
				fmt.Fprintln(&got, describe(e))
			}
		case line == "" || strings.HasPrefix(line, "#"):
			fmt.Fprintln(&got, line)
		}
	}
	if got.String() == string(want) {
		return
	}
	if !*rewrite {
		t.Fatalf("%s: got\n%s\nwant\n%s", file, got.String(), want)
	}
	if err := os.WriteFile(file, []byte(got.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// script turns words into inputs. It remembers the snapshots the machine
// saved, by key, so that a later line can give one back.
type script struct {
	machine   *partition.Machine
	reading   int
	ranges    int               // of the last ReadRange
	attempts  map[string]uint64 // of the last Publish or ReadRegister, by audience
	snapshots map[string][]byte
}

// args are the key=value words of a line.
type args map[string]string

func (a args) int(name string, or int64) int64 {
	v, ok := a[name]
	if !ok {
		return or
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}

func (a args) uint(name string) uint64 { return uint64(a.int(name, 0)) }

func (s *script) step(t *testing.T, words []string) []partition.Effect {
	t.Helper()
	a := args{}
	for _, w := range words[1:] {
		k, v, _ := strings.Cut(w, "=")
		a[k] = v
	}
	if words[0] == "machine" {
		cfg := partition.Config{
			Partitions: int(a.int("partitions", 1)), SessionsMax: int(a.int("sessions", 0)), UndoneMax: int(a.int("undone", 0)), SavesMax: int(a.int("saves", 0)), LeaveMax: int(a.int("leave", 0)),
			RoundWorth: int(a.int("worth", 0)), RoundWait: audience.Millis(a.int("wait", 0)), RoundTime: audience.Millis(a.int("spread", 0)),
			LoadsMax:  int(a.int("loads", 0)),
			Defer:     a["defer"] != "",
			Keep:      audience.Millis(a.int("keep", 0)),
			RestAfter: audience.Millis(a.int("rest", 0)), RestMin: 1, RescanAfter: audience.Millis(a.int("rescan", 0)),
		}
		if unaffected := a["unaffected"]; unaffected != "" {
			cfg.Unaffected = func(key membership.UserKey, _ []byte, _ *rules.RuleSet, _ rules.Input) bool {
				return string(key) == unaffected
			}
		}
		if member := membership.UserKey(a["member"]); member != "" {
			cfg.Members = func(membership.AudienceKey) []membership.UserKey { return []membership.UserKey{member} }
		}
		s.machine = partition.New(cfg)
		s.attempts = map[string]uint64{}
		return nil
	}
	in := s.input(t, words[0], a)
	effects := s.machine.Step(in)
	for _, e := range effects {
		switch e := e.(type) {
		case partition.Read:
			s.reading = e.Reading
		case partition.Publish:
			s.attempts[string(e.Register.Audience)] = e.Attempt
		case partition.ReadRegister:
			s.attempts[string(e.Register.Audience)] = e.Attempt
		case partition.ReadRange:
			s.ranges = e.Range
		case partition.SaveSnapshot:
			s.snapshots[string(e.Key)] = e.Data
		}
	}
	return effects
}

func (s *script) input(t *testing.T, word string, a args) partition.Input {
	t.Helper()
	key := membership.UserKey(a["key"])
	register := partition.RegisterKey{Audience: membership.AudienceKey(a["audience"]), Key: key}
	switch word {
	case "start":
		return partition.Start{Now: a.int("now", 0)}
	case "clock":
		return partition.Clock{Now: a.int("now", 0)}
	case "checkpoint-due":
		return partition.CheckpointDue{}
	case "drain":
		return partition.Drain{}
	case "resize":
		return partition.Resize{SessionsMax: int(a.int("sessions", 0))}
	case "revision-available":
		return partition.RevisionAvailable{Revision: a.uint("revision")}
	case "checkpoint":
		return checkpointRead(a)
	case "transition-checked":
		return partition.TransitionChecked{Intact: a["intact"] == "true", Removed: a["removed"] == "true"}
	case "successor":
		return partition.RuleSetRead{Successor: a.uint("revision")}
	case "rules":
		return ruleSetRead(t, a)
	case "range":
		return s.rangeRead(a)
	case "rested":
		return partition.Rested{}
	case "replayed":
		return s.replayed(a)
	case "scanned":
		return scanned(a)
	case "opened":
		return partition.LogOpened{Reading: s.reading, First: a.uint("first"), Last: a.uint("last"), Intact: a["intact"] != "false"}
	case "event", "traits", "tick", "put-rules", "transfer", "garbage":
		return s.message(word, a)
	case "snapshot":
		return partition.SnapshotRead{Key: key, Data: s.stored(a), Revision: a.uint("revision")}
	case "activated":
		return activated(key, a)
	case "stepped":
		return stepped(key, a)
	case "captured":
		return captured(key, a)
	case "saved":
		return partition.SnapshotSaved{Key: key, Outcome: outcome(a), Revision: a.uint("revision")}
	case "checkpoint-saved":
		return partition.CheckpointSaved{Outcome: outcome(a)}
	case "passivated":
		return partition.Passivated{Key: key}
	case "published":
		return partition.Published{Register: register, Attempt: s.attempts[a["audience"]], Outcome: outcome(a), Seq: a.uint("seq")}
	case "register":
		return partition.RegisterRead{Register: register, Attempt: s.attempts[a["audience"]], Last: registerLast(a)}
	case "transfer-stored":
		return partition.TransferStored{To: int(a.int("to", 0)), Position: position(a), Following: int(a.int("following", 0))}
	case "reject-stored":
		return partition.RejectStored{Seq: a.uint("seq")}
	case "tick-appended":
		return partition.TickAppended{Place: partition.Place{Number: a.uint("place")}, Outcome: outcome(a)}
	case "rules-appended":
		return partition.RulesAppended{Revision: a.uint("revision"), Outcome: outcome(a), Successor: a.uint("successor")}
	case "compared":
		return compared(register, a)
	case "erased":
		return partition.Erased{Key: key}
	}
	return request(t, word, key, a)
}

// request parses the inputs that are clients' requests.
func request(t *testing.T, word string, key membership.UserKey, a args) partition.Input {
	t.Helper()
	switch word {
	case "query":
		return partition.Query{Key: key, ID: a.uint("id"), Background: a["background"] != "", AwaitsUpTo: int64(a.uint("awaits"))}
	case "forget":
		return partition.Forget{Key: key, ID: a.uint("id")}
	case "reconcile":
		return partition.Reconcile{ID: a.uint("id")}
	}
	t.Fatalf("unknown input %q", word)
	return nil
}

// compared builds a comparison batch that is empty, or has one key with an open record.
func compared(register partition.RegisterKey, a args) partition.Input {
	in := partition.RegistersCompared{Scan: int(a.int("scan", 0)), Done: a["more"] == ""}
	if register.Key != "" {
		in.Found = []partition.Disagreement{{Key: register.Key, Registers: []partition.RegisterKey{register}}}
	}
	return in
}

// captured builds a [partition.Captured], with memberships only if the line specifies them.
func captured(key membership.UserKey, a args) partition.Input {
	in := partition.Captured{
		Key: key, State: []byte("state"), AppliedAt: a.int("at", 0), AppliedSeq: a.uint("seq"),
		Next: a.int("next", membership.Never), Revision: a.uint("revision"),
	}
	switch held := a["held"]; held {
	case "":
	case "none":
		in.Memberships = []membership.Transition{}
	default:
		in.Memberships = []membership.Transition{{Kind: membership.Entered, Audience: membership.AudienceKey(held), Key: key, ExpiresAt: membership.Never}}
	}
	return in
}

func activated(key membership.UserKey, a args) partition.Input {
	in := partition.Activated{Key: key}
	if a["error"] != "" {
		in.Err = errors.New(a["error"])
	}
	return in
}

func checkpointRead(a args) partition.Input {
	if _, ok := a["seq"]; !ok {
		return partition.CheckpointRead{}
	}
	c := &partition.Checkpoint{
		Seq: a.uint("seq"), Time: a.int("at", 0) * 1e6, LogTime: a.int("at", 0), Revision: a.uint("revision"), Evaluation: evaluation(a),
		Transition: partition.StoredTransition{Sequence: a.uint("transition")},
	}
	if seq := a.uint("beyond"); seq > 0 {
		c.Beyond = partition.Served{Revision: c.Revision + 1, Seq: seq, Time: c.Time, LogTime: c.LogTime}
	}
	if key := a["erasing"]; key != "" {
		c.Erasing = []partition.Erase{{Key: membership.UserKey(key), Before: membership.Position{At: c.LogTime, Seq: a.uint("before")}}}
	}
	return partition.CheckpointRead{Checkpoint: c}
}

// evaluation returns the line's evaluation version, by default this build's.
func evaluation(a args) int { return int(a.int("evaluation", rules.EvaluationVersion)) }

func ruleSetRead(t *testing.T, a args) partition.Input {
	t.Helper()
	var defs []audience.Versioned
	if a["backfill"] != "" {
		span, err := audience.ParseDuration(a["backfill"])
		if err != nil {
			t.Fatal(err)
		}
		when := &audience.Count{
			Match: audience.Match{Call: audience.Track, Names: []string{"E"}},
			Count: []audience.Operator{{Op: audience.OpGte, Operand: float64(a.int("revision", 0))}}, Within: audience.Window{Lifetime: true},
		}
		defs = []audience.Versioned{{Definition: &audience.Definition{Audience: "vip", When: when, Backfill: span}, Version: 1}}
	}
	if path := a["trait"]; path != "" {
		when := &audience.Trait{Comparison: audience.Comparison{Path: path, Operators: []audience.Operator{{Op: audience.OpEq, Operand: "yes"}}}}
		defs = []audience.Versioned{{Definition: &audience.Definition{Audience: "vip", When: when}, Version: 1}}
	}
	set, err := rules.CompileFor(evaluation(a), a.uint("revision"), defs)
	if err != nil {
		t.Fatal(err)
	}
	return partition.RuleSetRead{Rules: set, Defined: a.int("defined", 0)}
}

// rangeRead is a batch of up to one message.
func (s *script) rangeRead(a args) partition.Input {
	in := partition.RangeRead{Range: s.ranges, First: a.uint("first"), Done: a["done"] == "true"}
	if a["seq"] == "" {
		return in
	}
	in.Messages = []partition.Message{*s.message(a["is"], a)}
	return in
}

// replayed gives keys an empty backfill.
func (s *script) replayed(a args) partition.Input {
	begun := make(backfills)
	for key := range strings.SplitSeq(a["keys"], ",") {
		begun[membership.UserKey(key)] = &rules.Backfill{}
	}
	return partition.Replayed{Backfill: begun}
}

type backfills map[membership.UserKey]*rules.Backfill

func (b backfills) Of(key membership.UserKey) *rules.Backfill { return b[key] }
func (b backfills) Keys() iter.Seq[membership.UserKey]        { return maps.Keys(b) }

func scanned(a args) partition.Input {
	in := partition.SnapshotsScanned{Scan: int(a.int("scan", 1)), Done: true, All: a["all"] != ""}
	if a["key"] != "" {
		in.Heads = []partition.SnapshotHead{{Key: membership.UserKey(a["key"]), Next: a.int("next", membership.Never), Revision: a.uint("revision"), Evaluation: evaluation(a), Unusable: a["unusable"] == "true"}}
		in.Heads[0].Applied = membership.Position{At: a.int("at", 0), Seq: a.uint("seq")}
		in.Heads[0].Record = partition.EncodeSnapshot(&partition.Snapshot{State: []byte("state")})
	}
	return in
}

func (s *script) message(word string, a args) *partition.Message {
	m := &partition.Message{Reading: s.reading, Seq: a.uint("seq"), Time: a.int("at", 0) * 1e6}
	if a["trace"] != "" {
		m.Trace = &partition.Trace{Parent: a["trace"]}
	}
	switch word {
	case "event":
		m.Kind = partition.EventMessage
		m.Payload = fmt.Appendf(nil, `{"type":"track","event":"E","userId":%q}`, a["key"])
		if a["active"] != "" {
			m.Payload = fmt.Appendf(nil, `{"type":"track","event":"E","userId":%q,"context":{"active":%s}}`, a["key"], a["active"])
		}
	case "traits":
		m.Kind = partition.TraitsMessage
		m.Payload = fmt.Appendf(nil, `{"userId":%q,"traits":{"plan":"pro"}}`, a["key"])
	case "tick":
		m.Kind = partition.TickMessage
		m.Payload = partition.EncodeTick(partition.AppendTick{
			At: a.int("for", 0), Place: partition.Place{Life: a.int("life", 0), Number: a.uint("place")},
		})
	case "transfer":
		m.Kind = partition.TransferMessage
		m.Payload = partition.EncodeTransfer(&partition.Transfer{Sender: int(a.int("from", 0)), Position: position(a), Payload: link(a["key"], a.int("link", 0))})
	case "put-rules":
		m.Kind = partition.RulesMessage
		m.Payload = partition.EncodeAppendRules(partition.AppendRules{Revision: a.uint("revision"), Keep: audience.Millis(a.int("keep", 0)), Defined: a.int("defined", 0)}, "")
	default:
		m.Kind = partition.EventMessage
		m.Payload = []byte("garbage")
	}
	return m
}

// stored returns the key's last saved snapshot, or one at another position.
func (s *script) stored(a args) []byte {
	switch a["data"] {
	case "none":
		return nil
	case "saved":
		return s.snapshots[a["key"]]
	case "damaged":
		return []byte("damaged")
	}
	snap := &partition.Snapshot{AppliedAt: a.int("at", 0), AppliedSeq: a.uint("seq"), Next: a.int("next", membership.Never), Revision: a.uint("rules"), Evaluation: evaluation(a), State: []byte("state")}
	if a["audience"] != "" {
		snap.Registers = []partition.Register{{
			Audience: membership.AudienceKey(a["audience"]), Sequence: a.uint("register"), N: a.uint("n"),
			Kind: transitionKind(a["kind"]), Position: membership.Position{At: a.int("at", 0), Seq: a.uint("seq")}, Cause: membership.CauseEvent,
		}}
	}
	return partition.EncodeSnapshot(snap)
}

func stepped(key membership.UserKey, a args) partition.Input {
	in := &partition.Stepped{Key: key, Next: a.int("next", membership.Never), Skipped: a["skipped"] == "true"}
	if a["panic"] != "" {
		in.Rejection = &membership.Rejection{Reason: membership.ReasonPanic, Detail: a["panic"]}
	}
	if a["left"] != "" {
		in.Left = &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: a["left"]}
	}
	for to := range strings.FieldsFuncSeq(a["gives"], func(r rune) bool { return r == ',' }) {
		in.Transfers = append(in.Transfers, rules.EncodedTransfer{To: membership.UserKey(to)})
	}
	cause := membership.CauseEvent
	if a["merge"] != "" {
		cause = membership.CauseMerge
	}
	for _, k := range []string{"entered", "exited"} {
		if a[k] == "" {
			continue
		}
		in.Transitions = append(in.Transitions, membership.Transition{
			Kind: transitionKind(k), Audience: membership.AudienceKey(a[k]), Key: key,
			Position: membership.Position{At: a.int("at", 0), Seq: a.uint("seq")}, Cause: cause, ExpiresAt: membership.Never,
		})
	}
	return in
}

// position parses a transfer's position as scripts print it.
func position(a args) membership.Position {
	p, err := membership.ParsePosition(a["position"])
	if err != nil {
		panic(err)
	}
	return p
}

// link encodes a link transfer to key with the given time.
func link(key string, until int64) []byte {
	set, err := rules.Compile(0, nil)
	if err != nil {
		panic(err)
	}
	return set.AppendTransfer(nil, &rules.Transfer{
		Kind: rules.LinkTransfer, To: membership.UserKey(key), From: "user", Link: rules.Link{User: "user", At: until},
	})
}

func transitionKind(s string) membership.TransitionKind {
	switch s {
	case "entered":
		return membership.Entered
	case "exited":
		return membership.Exited
	}
	return membership.NoTransition
}

func registerLast(a args) partition.Register {
	return partition.Register{
		Sequence: a.uint("seq"), N: a.uint("n"), Kind: transitionKind(a["kind"]),
		Position: membership.Position{At: a.int("at", 0), Seq: a.uint("from")}, Cause: membership.CauseEvent,
	}
}

func outcome(a args) partition.Outcome {
	for o, name := range []string{"stored", "refused", "doubt"} {
		if _, ok := a[name]; ok {
			return partition.Outcome(o)
		}
	}
	panic("an outcome is stored, refused or doubt")
}
