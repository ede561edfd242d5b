package ingest

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

func (f *fixture) request(nc *nats.Conn, body string, header nats.Header) *nats.Msg {
	f.Helper()
	m, err := nc.RequestMsgWithContext(f.ctx, &nats.Msg{Subject: Subject(subject.KindEvents), Header: header, Data: []byte(body)})
	testutil.Must(f, err)
	return m
}

// TestDocumentedBatch sends the example of docs/reference/nats-api.md, with headers that must not be stored.
func TestDocumentedBatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node()
	m := f.request(f.connect("gateway"), `u_42 34
{"userId":"u_42","event":"Signup"}
ann@example%2Ecom 44
{"userId":"ann@example.com","event":"Login"}
`, nats.Header{"Nats-Rollup": {"all"}, "Nats-Msg-Id": {"1"}, "Content-Type": {"application/msgpack"}})
	if string(m.Data) != `{"stored":2}` || m.Header.Get(headerTime) == "" {
		t.Fatalf("got %s, %v", m.Data, m.Header)
	}
	stored := f.stored()
	for _, m := range stored {
		if _, kind, _ := subject.ParseLog(m.Subject()); kind != subject.KindEvents || len(m.Headers()) > 0 {
			t.Errorf("stored on %s with the headers %v", m.Subject(), m.Headers())
		}
	}
	if len(stored) != 2 {
		t.Errorf("%d messages are stored, want 2", len(stored))
	}
}

func TestBadBatchesStoreNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node()
	nc := f.connect("producer")
	const good = "u 2\n{}\n"
	for name, bad := range map[string]string{
		"no line": "u 2", "no length": "u\n{}\n", "negative length": "u -1\n\n", "huge length": "u 99999999999999999999\n{}\n",
		"short payload": "u 9\n{}\n", "long payload": "u 1\n{}\n", "no final line feed": "u 2\n{}", "CRLF": "u 2\r\n{}\r\n", "blank line": "\n",
		"no key": " 2\n{}\n", "several tokens": "0.tick 2\n{}\n", "wildcard": "* 2\n{}\n", "needless escape": "%75 2\n{}\n",
		"long key": strings.Repeat("k", subject.KeyMax+1) + " 2\n{}\n", "control character in key": "u\t 2\n{}\n",
		"empty trace": "u 2 \n{}\n", "header in trace": "u 2 p s\rNats-Rollup:all\n{}\n", "long trace": "u 2 " + strings.Repeat("p", traceMax+1) + "\n{}\n",
	} {
		m := f.request(nc, good+bad, nil)
		if m.Header.Get(headerStatus) != "400" || m.Header.Get(headerErrorCode) != codeInvalid || !strings.Contains(m.Header.Get(headerError), "record 1") {
			t.Errorf("%s: got %v, %s", name, m.Header, m.Data)
		}
	}
	for _, header := range []nats.Header{{headerExpires: {"soon"}}, {headerTimeout: {"0"}}} {
		if m := f.request(nc, good, header); m.Header.Get(headerErrorCode) != codeInvalid {
			t.Errorf("%v: got %v, %s", header, m.Header, m.Data)
		}
	}
	for _, large := range []string{strings.Repeat(good, batchMessagesMax+1), "u 500000\n" + strings.Repeat(" ", 500_000) + "\n"} {
		if m := f.request(nc, large, nil); m.Header.Get(headerStatus) != "413" || m.Header.Get(headerErrorCode) != codeTooLarge {
			t.Errorf("%d bytes: got %v, %s", len(large), m.Header, m.Data)
		}
	}
	if got := len(f.stored()); got > 0 {
		t.Errorf("%d messages are stored", got)
	}
}

func TestSubjectsOfBatches(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.node()
	body := []byte("u 2\n{}\n")
	gateway, node := f.connect("gateway"), f.connect("usher")
	testutil.Must(t, errors.Join(gateway.PublishRequest(Subject(subject.KindTraits), gateway.NewInbox(), body), gateway.Flush()))
	if !IsProbe(gateway.LastError()) {
		t.Errorf("a gateway's batch of trait updates got %v, want a permission violation", gateway.LastError())
	}
	for _, other := range []string{"usher.batch.events.tick", "usher.batch.events.v1.rules"} {
		if _, err := gateway.RequestWithContext(f.ctx, other, body); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s: got %v, want %v", other, err, nats.ErrNoResponders)
		}
	}
	// The response must not become a tick, whichever account names that reply subject.
	for _, nc := range []*nats.Conn{gateway, node} {
		testutil.Must(t, nc.PublishRequest(Subject(subject.KindEvents), subject.Log(0, subject.KindTick), nil))
		f.request(nc, "", nil)
	}
	if stored := f.stored(); len(stored) > 0 {
		t.Errorf("a message is stored on %s", stored[0].Subject())
	}
}

// TestReceiverIsBounded has logs that never acknowledge.
func TestReceiverIsBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	r, nc := f.node(), f.connect("producer")
	testutil.Must(t, f.js.DeleteStream(f.ctx, subject.LogStream(subject.Partition("u", partitions))))
	_, err := r.nc.Subscribe(subject.LogsAll, func(*nats.Msg) {})
	testutil.Must(t, errors.Join(err, r.nc.Flush()))
	m := f.request(nc, "u 2\n{}\nu 2\n{}\n", nats.Header{headerTimeout: {"50"}})
	if result, err := readResponse(m, 2); err != nil || len(result.errs) != 2 || !result.delayed {
		t.Errorf("got %s, want two timeouts", m.Data)
	}
	id, err := r.accept("_USHER.test", unacknowledgedMax, testutil.Timeout)
	testutil.Must(t, err)
	if m := f.request(nc, "u 2\n{}\n", nil); m.Header.Get(headerErrorCode) != codeUnavailable {
		t.Errorf("beyond the bound: got %v, %s", m.Header, m.Data)
	}
	r.timedOut(id)
	for _, sub := range r.subs {
		if messages, size, err := sub.PendingLimits(); err != nil || messages != queuedBatchesMax || size != queuedBytesMax {
			t.Errorf("%s queues %d batches and %d bytes, %v", sub.Subject, messages, size, err)
		}
	}
	r.Close()
	if r.unacknowledged > 0 || len(r.receipts) > 0 {
		t.Errorf("left over: %d messages of %d batches", r.unacknowledged, len(r.receipts))
	}
}

func TestIncompleteResponseAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	for _, body := range []string{``, `{}`, `{"stream":"LOG_0","seq":1}`, `{"stored":1}`, `{"stored":1,"failed":[{"indexes":[2]}]}`} {
		if _, err := readResponse(&nats.Msg{Header: nats.Header{headerTime: {"1"}}, Data: []byte(body)}, 2); err == nil {
			t.Errorf("%q is accepted for a batch of two", body)
		}
	}
}

func FuzzParseBatch(f *testing.F) {
	f.Add([]byte("u 2\n{}\na%2Eb 0 parent a=b, c=d\n\n"))
	f.Fuzz(func(t *testing.T, body []byte) {
		messages, _ := parseBatch(nil, body)
		for _, m := range messages {
			record := appendRecord(nil, &m)
			again, err := parseBatch(nil, record)
			if err != nil || len(record) > m.recordSize() || again[0].Key != m.Key || !bytes.Equal(again[0].Payload, m.Payload) || len(again[0].Header) != len(m.Header) {
				t.Errorf("%q does not parse as %+v: %v", record, m, err)
			}
		}
	})
}
