package bustest

import (
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// waitMax is the timeout of every wait. A passing test never reaches it.
const waitMax = 30 * time.Second

type tester struct {
	*testing.T
	*Fixture
}

// until waits for a condition, and pumps the bus meanwhile.
func (t *tester) until(what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(waitMax); !done(); {
		if time.Now().After(end) {
			t.Fatalf("waited %v in vain for %s", waitMax, what)
		}
		if t.Pump != nil {
			t.Pump()
			continue
		}
		time.Sleep(time.Millisecond)
	}
}

// collector gathers the values that a bus passes to a callback, on any goroutine.
type collector[T any] struct {
	mu     sync.Mutex
	values []T
}

func (c *collector[T]) add(value T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.values = append(c.values, value)
}

// all returns the values so far, which the caller must not modify.
func (c *collector[T]) all() []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.values
}

// awaitBatches returns the responses to the request that start sends, once the last has arrived.
func awaitBatches[A any](t *tester, what string, isLast func(A) bool, start func(each func(A))) []A {
	t.Helper()
	var got collector[A]
	start(got.add)
	t.until(what, func() bool { return slices.ContainsFunc(got.all(), isLast) })
	return got.all()
}

// await waits for the response to the request that start sends, and checks that there is only one.
func await[A any](t *tester, what string, start func(done func(A))) A {
	t.Helper()
	got := awaitBatches(t, what, func(A) bool { return true }, start)
	if len(got) != 1 {
		t.Fatalf("%s: got %d answers, want 1", what, len(got))
	}
	return got[0]
}

// recording holds everything that a reader delivered.
type recording struct {
	t        *tester
	reader   partition.Reader
	opened   collector[partition.LogOpened]
	messages collector[partition.Message]
}

// read starts a reader that stops with the test.
func (t *tester) read(p int, r partition.Read) *recording {
	t.Helper()
	rec := &recording{t: t}
	rec.reader = t.Bus.Read(p, r, rec.take)
	t.Cleanup(rec.reader.Stop)
	t.until("the log to be opened", func() bool { return len(rec.opened.all()) > 0 })
	return rec
}

func (r *recording) take(in partition.Input) {
	switch in := in.(type) {
	case partition.LogOpened:
		r.opened.add(in)
	case *partition.Message:
		if len(r.opened.all()) == 0 {
			r.t.Errorf("message %d came before LogOpened", in.Seq)
		}
		r.messages.add(*in)
	default:
		r.t.Errorf("the reader delivers a %T", in)
	}
}

// first returns the first LogOpened.
func (r *recording) first() partition.LogOpened { return r.opened.all()[0] }

func (r *recording) count() int { return len(r.messages.all()) }

// wait waits for n messages and returns them. There must be exactly n, all from this reader.
func (r *recording) wait(n int) []partition.Message {
	r.t.Helper()
	r.t.until("messages of the log", func() bool { return r.count() >= n })
	got := r.messages.all()
	if len(got) != n {
		r.t.Fatalf("got %d messages, want %d", len(got), n)
	}
	for i, m := range got {
		if m.Reading != r.first().Reading {
			r.t.Errorf("message %d is of reading %d, want %d", i, m.Reading, r.first().Reading)
		}
	}
	return got
}

// wantPayloads checks the messages' payloads.
func (t *tester) wantPayloads(got []partition.Message, want ...string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d messages, want %d", len(got), len(want))
	}
	for i, m := range got {
		if string(m.Payload) != want[i] {
			t.Errorf("message %d is %q, want %q", i, m.Payload, want[i])
		}
	}
}

// event produces a JSON event.
func (t *tester) event(p int, payload string) uint64 {
	return t.Produce(p, partition.EventMessage, membership.JSON, []byte(payload))
}

// fill produces the events 0 to n-1 in an empty log, and returns them as a first reader gets them.
func (t *tester) fill(p, n int) []partition.Message {
	t.Helper()
	for i := range n {
		t.event(p, strconv.Itoa(i))
	}
	return t.read(p, partition.Read{Reading: 1}).wait(n)
}

// appendRules appends a revision that must be stored.
func (t *tester) appendRules(p int, r partition.AppendRules) {
	t.Helper()
	got := await(t, "the revision", func(done func(partition.RulesAppended)) { t.Bus.AppendRules(p, r, done) })
	if want := (partition.RulesAppended{Revision: r.Revision, Outcome: partition.Stored}); got != want {
		t.Fatalf("the revision was appended with %+v, want %+v", got, want)
	}
}

// saveCheckpoint saves a checkpoint, and checks the outcome.
func (t *tester) saveCheckpoint(p int, c partition.Checkpoint, want partition.Outcome) {
	t.Helper()
	save := partition.SaveCheckpoint{Checkpoint: c}
	got := await(t, "the checkpoint", func(done func(partition.CheckpointSaved)) { t.Bus.SaveCheckpoint(p, save, done) })
	if got.Outcome != want {
		t.Fatalf("saving %+v ended with outcome %d, want %d", c, got.Outcome, want)
	}
}

func cursorAt(m *partition.Message) partition.Cursor {
	return partition.Cursor{Seq: m.Seq, Time: m.Time}
}
