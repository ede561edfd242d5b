package actors

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var rewrite = flag.Bool("rewrite", false, "write the examples of another evaluation version")

// stored is an example of a format that builds of one evaluation version must read from each other.
type stored struct {
	name string
	data []byte
	// read decodes an example and writes it again.
	read func([]byte) ([]byte, error)
}

// TestFormats checks every stored format against an example written when its evaluation version began. Builds
// of one version take partitions over from each other, and a later version from earlier ones, so it must
// still read their examples.
func TestFormats(t *testing.T) {
	now := examples(t)
	if _, err := os.Stat(formatsFile(rules.EvaluationVersion)); err != nil && *rewrite {
		var text strings.Builder
		for _, s := range now {
			fmt.Fprintf(&text, "%s: %s\n", s.name, base64.StdEncoding.EncodeToString(s.data))
		}
		if err := os.WriteFile(formatsFile(rules.EvaluationVersion), []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for version := rules.EvaluationOldest; version <= rules.EvaluationVersion; version++ {
		known := formats(t, version)
		for _, s := range now {
			was := known[s.name]
			if was == nil && version < entitiesSince && strings.HasPrefix(s.name, "entity ") {
				continue
			}
			if was == nil && version < 18 && strings.Contains(s.name, "slot") {
				continue
			}
			if was == nil && version < overdueSince && strings.HasPrefix(s.name, "overdue ") {
				continue
			}
			if was == nil && version < addressesSince && strings.HasPrefix(s.name, "address ") {
				continue
			}
			if was == nil && version < grantsSince && strings.HasPrefix(s.name, "guest ") {
				continue
			}
			again, err := s.read(was)
			switch {
			case version < rules.EvaluationVersion && err != nil:
				t.Errorf("%s of evaluation %d: %v: go on reading its form, or raise rules.EvaluationOldest, and nobody can upgrade from it", s.name, version, err)
			case version == rules.EvaluationVersion && !bytes.Equal(was, s.data):
				t.Errorf("%s is not written as other builds of evaluation %d write it: raise rules.EvaluationVersion", s.name, version)
			case version == rules.EvaluationVersion && (err != nil || !bytes.Equal(again, was)):
				t.Errorf("%s: got %q, %v, want what was read, %q", s.name, again, err, was)
			}
		}
	}
}

func formatsFile(version int) string { return fmt.Sprintf("testdata/formats_%d.txt", version) }

// formats reads the examples of a version, by name.
func formats(t *testing.T, version int) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile(formatsFile(version))
	if err != nil {
		t.Fatalf("%v: go test ./actors -run Formats -rewrite writes the examples of a new evaluation", err)
	}
	known := make(map[string][]byte)
	for line := range strings.Lines(string(text)) {
		name, data, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if known[name], err = base64.StdEncoding.DecodeString(data); err != nil {
			t.Fatal(err)
		}
	}
	return known
}

// examples gives a user state of every kind, merges and saves it.
func examples(t *testing.T) []stored {
	t.Helper()
	set := compiled(t, 7, everyCondition())
	ev, config := rules.NewEvaluator(), session.Config{}
	device, user := session.New("a_9", set, config), session.New("u_1", set, config)
	out := []stored{}
	step := func(s *session.Session, in rules.Input) []rules.EncodedTransfer {
		got, err := s.Step(ev, in)
		if err != nil {
			t.Fatal(err)
		}
		return got.Transfers
	}
	transfer := func(name string, to *session.Session, seq uint64, given []rules.EncodedTransfer) []rules.EncodedTransfer {
		if len(given) != 1 {
			t.Fatalf("%d transfers, want a %s", len(given), name)
		}
		at := membership.Position{At: 1_767_225_700_000, Seq: seq, Order: 1}
		out = append(out, stored{name, partition.EncodeTransfer(&partition.Transfer{Sender: 3, Position: at, Payload: given[0].Payload}), func(data []byte) ([]byte, error) {
			again, err := partition.DecodeTransfer(data)
			if err != nil {
				return nil, err
			}
			if _, err = set.DecodeTransfer(again.Payload); err != nil {
				return nil, err
			}
			return partition.EncodeTransfer(again), nil
		}})
		decoded, err := set.DecodeTransfer(given[0].Payload)
		if err != nil {
			t.Fatal(err)
		}
		return step(to, rules.Input{Kind: rules.TransferInput, At: at.At, Seq: seq, Transfer: decoded})
	}
	var given []rules.EncodedTransfer
	for i, body := range exampleEvents() {
		e, err := set.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		s := map[membership.UserKey]*session.Session{"a_9": device, "u_1": user}[e.Key]
		given = append(given, step(s, rules.Input{Kind: rules.EventInput, At: 1_767_225_600_000 + int64(i)*1000, Seq: uint64(i) + 1, Partition: 2, Event: e})...)
	}
	transfer("past", user, 101, transfer("link", device, 100, given))
	for _, s := range []*session.Session{device, user} {
		out = append(out, storedState("session "+string(s.Key()), s, set))
	}
	return slices.Concat(out, messages(user.Encode(nil)), entityExamples(t), overdueExamples(t), addressExamples(t), guestExamples(t))
}

// grantsSince is the first evaluation version in which an anonymous id remembers its grants.
const grantsSince = 20

// guestExamples returns the state of a guest who has granted one consent and declined another. Then come those after a
// sign-in: of the guest, who was subscribed, and of the user, whose address the guest's has replaced.
func guestExamples(t *testing.T) []stored {
	t.Helper()
	const at = 1_767_225_600_000
	channels := []rules.Channel{{Name: "email", Address: "email", Consent: "news"}, {Name: "offers", Address: "email", Consent: "ads"}}
	set := compiled(t, 7, "consent: ads\n---\nconsent: news\n").WithChannels(channels, []byte("secret"))
	var seq uint64
	step := func(s *session.Session, in rules.Input) []rules.EncodedTransfer {
		in.At, in.Seq = at+int64(seq), seq+1
		seq++
		out, err := s.Step(rules.NewEvaluator(), in)
		testutil.Must(t, err)
		return out.Transfers
	}
	identify := func(s *session.Session, members string) []rules.EncodedTransfer {
		call, err := set.DecodeEvent([]byte(`{"type":"identify",`+members+"}"), membership.JSON)
		testutil.Must(t, err)
		return step(s, rules.Input{Event: call})
	}
	guest, user := session.New("a_9", set, session.Config{}), session.New("u_1", set, session.Config{})
	identify(guest, `"anonymousId":"a_9","traits":{"email":"a@shop.example","ads":true,"news":false}`)
	before := storedState("guest state", guest, set)
	identify(user, `"userId":"u_1","timestamp":"2025-12-31T23:00:00Z","traits":{"email":"b@shop.example"}`)
	sent := identify(user, `"userId":"u_1","anonymousId":"a_9"`)
	for _, to := range []*session.Session{guest, user} {
		transfer, err := set.DecodeTransfer(sent[0].Payload)
		testutil.Must(t, err)
		sent = step(to, rules.Input{Kind: rules.TransferInput, Transfer: transfer})
	}
	return []stored{before, storedState("guest subscriptions", guest, set), storedState("guest address history", user, set)}
}

// overdueSince is the first evaluation version with overdue links.
const overdueSince = 19

// overdueExamples returns the state of a user whose merge has timed out, and the history that they then hand over.
func overdueExamples(t *testing.T) []stored {
	t.Helper()
	const at = 1_767_225_600_000
	set := compiled(t, 7, "audience: buyers\nwhen: {event: Order Completed, within: lifetime}\n")
	user, ev := session.New("u_1", set, session.Config{}), rules.NewEvaluator()
	call, err := set.DecodeEvent([]byte(`{"type":"identify","userId":"u_1","anonymousId":"a_9","traits":{"plan":"free"}}`), membership.JSON)
	testutil.Must(t, err)
	_, err = user.Step(ev, rules.Input{At: at, Seq: 1, Event: call})
	testutil.Must(t, err)
	link := &rules.Transfer{Kind: rules.LinkTransfer, To: "u_1", From: "u_2", Link: rules.Link{User: "u_2", At: at + rules.MergeTimeout}}
	out, err := user.Step(ev, rules.Input{Kind: rules.TransferInput, At: link.Link.At, Seq: 2, Transfer: link})
	testutil.Must(t, err)
	history := stored{"overdue past", out.Transfers[0].Payload, func(data []byte) ([]byte, error) {
		again, err := set.DecodeTransfer(data)
		if err != nil {
			return nil, err
		}
		return set.AppendTransfer(nil, again), nil
	}}
	return []stored{storedState("overdue state", user, set), history}
}

// entitiesSince is the first evaluation version with entities.
const entitiesSince = 17

// entityExamples gives an order to a device, and returns each transfer and state that results.
func entityExamples(t *testing.T) (out []stored) {
	t.Helper()
	set := compiled(t, 7, "entity: order\nid: id\nevents: [Paid]\nowned: true\n").WithForgetAnonymous(rules.ForgetAnonymousDefault)
	device, order, at := session.New("a_9", set, session.Config{}), session.New("order:1", set, session.Config{}), int64(1_767_225_600_000)
	step := func(s *session.Session, in rules.Input) []rules.EncodedTransfer {
		at++
		in.At, in.Seq = at, 1
		got, err := s.Step(rules.NewEvaluator(), in)
		if err != nil {
			t.Fatal(err)
		}
		return got.Transfers
	}
	add := func(name string, payload []byte) rules.Input {
		out = append(out, stored{"entity " + name, payload, func(data []byte) ([]byte, error) {
			again, err := set.DecodeTransfer(data)
			if err != nil {
				return nil, err
			}
			if again.Kind == rules.ErasureTransfer { // it has no revision
				return rules.EncodeErasure(again.To, again.Counted, again.Link.At), nil
			}
			return set.AppendTransfer(nil, again), nil
		}})
		decoded, err := set.DecodeTransfer(payload)
		if err != nil {
			t.Fatal(err)
		}
		return rules.Input{Kind: rules.TransferInput, Transfer: decoded}
	}
	paid, err := set.DecodeEvent([]byte(`{"anonymousId":"a_9","event":"Paid","dedupId":"d","properties":{"id":1}}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	step(order, add("copy", step(device, rules.Input{Event: paid})[0].Payload))
	link := &rules.Transfer{Kind: rules.LinkTransfer, To: "a_9", From: "u_1", Link: rules.Link{User: "u_1", At: at}}
	given := step(device, rules.Input{Kind: rules.TransferInput, Transfer: link})
	add("owned keys", given[len(given)-1].Payload)
	step(order, add("erasure", rules.EncodeErasure("order:1", []uint64{session.WriterHash("a_9")}, at)))
	out = append(out, storedState("entity owner", device, set), storedState("entity state", order, set))
	slot := &rules.Transfer{Kind: rules.SlotTransfer, To: "a_9", Limit: 1, Slots: []rules.Slot{{Channel: "email", Message: "m", Until: at + 1000}}}
	step(device, add("slot reservation", set.AppendTransfer(nil, slot)))
	return append(out, storedState("state with a slot", device, set))
}

func storedState(name string, s *session.Session, set *rules.RuleSet) stored {
	return stored{name, s.Encode(nil), func(data []byte) ([]byte, error) {
		again, err := session.Decode(s.Key(), data, set, session.Config{})
		if err != nil {
			return nil, err
		}
		return again.Encode(nil), nil
	}}
}

// messages returns the formats other than the user state, with a value in every field.
func messages(state []byte) []stored {
	same := func(data []byte) ([]byte, error) { return data, nil }
	snapshot := &partition.Snapshot{
		AppliedAt: 1, AppliedSeq: 2, Next: 3, Silent: 4, Revision: 5, Losses: 6, Life: 7, State: state,
		Registers: []partition.Register{{
			Audience: "a", Shadow: true, Sequence: 8, N: 9, Kind: membership.Entered, Position: membership.Position{At: 10, Seq: 11, Order: 12}, Cause: membership.CauseMerge,
		}},
	}
	return []stored{
		{"snapshot", partition.EncodeSnapshot(snapshot), func(data []byte) ([]byte, error) {
			again, err := partition.DecodeSnapshot(data)
			if err != nil {
				return nil, err
			}
			return partition.EncodeSnapshot(again), nil
		}},
		{"tick", partition.EncodeTick(partition.AppendTick{At: 13, Place: partition.Place{Life: 14, Number: 15}}), same},
		{"rules", partition.EncodeAppendRules(partition.AppendRules{Revision: 16, Keep: 17, Defined: 18}, "digest"), func(data []byte) ([]byte, error) {
			revision, err := partition.DecodeRules(data)
			reach := partition.DecodeReach(data, 18)
			return partition.EncodeAppendRules(partition.AppendRules{Revision: revision, Keep: reach.Keep, Defined: reach.Until}, "digest"), err
		}},
	}
}

// everyCondition has an audience for each kind of condition.
func everyCondition() string {
	text := "audience: buyers\nwhen: {event: Order Completed, within: lifetime}\n---\nattribute: views\nvalue: {event: Product Viewed}\n"
	// The stored examples name audiences by number, so a later kind of condition must not renumber them.
	isLater := func(example string) bool {
		return strings.HasPrefix(example, "{changed:") || strings.HasPrefix(example, "{model:")
	}
	for i, example := range slices.DeleteFunc(audience.Examples(), isLater) {
		text += fmt.Sprintf("---\naudience: a%02d\nwhen: %s\nhold_for: 1s\ncooldown: 1h\nmax_entries: {count: 3, per: day}\n", i, example)
	}
	return text
}

// exampleEvents are the events that the examples match, starting with an anonymous device's.
func exampleEvents() []string {
	const context = `"context":{"sessionId":"s1","page":{"path":"/p","referrer":"/r"},"campaign":{"source":"newsletter"},"device":{"type":"mobile"}}`
	var out []string
	for i, who := range []string{`"anonymousId":"a_9"`, `"userId":"u_1"`} {
		for n, what := range []string{
			`"type":"page","name":"Pricing"`, `"event":"Product Viewed","properties":{"id":"p1","price":4.5,"category":"shoes"}`,
			`"event":"Product Added","properties":{"id":"p1","price":120}`, `"event":"Product Viewed","properties":{"id":12345678901234567890,"price":"600","category":"hats"}`,
		} {
			out = append(out, fmt.Sprintf(`{%s,%s,"messageId":"m%d-%d","timestamp":"2026-01-01T00:00:0%dZ",%s}`, who, what, i, n, 4*i+n, context))
		}
	}
	return append(out, `{"type":"identify","userId":"u_1","anonymousId":"a_9","messageId":"in","timestamp":"2026-01-01T00:00:08Z","traits":{"plan":"trial","age":30,"tags":["a",true,null,{"b":1}]}}`)
}
