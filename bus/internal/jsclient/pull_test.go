package jsclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

func TestParseMetadata(t *testing.T) {
	t.Parallel()
	want := Metadata{Seq: 20, delivery: 30, Time: 1_795_428_000_123_456_789, Pending: 40}
	for _, reply := range []string{
		"$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40",
		"$JS.ACK.hub.hash.LOG_1.usher-x.1.20.30.1795428000123456789.40",
		"$JS.ACK._.hash.LOG_1.usher-x.1.20.30.1795428000123456789.40.token",
	} {
		if got, ok := parseMetadata(reply); !ok || got != want {
			t.Errorf("parseMetadata(%q) = %+v, %t; want %+v", reply, got, ok, want)
		}
	}
	for _, reply := range []string{
		"", "_INBOX.x", "$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789", "$JS.ACK.LOG_1.usher-x.1.20.x.1795428000123456789.40",
		"$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40.50", "$XX.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40",
	} {
		if got, ok := parseMetadata(reply); ok {
			t.Errorf("parseMetadata(%q) = %+v, want none", reply, got)
		}
	}
}

func FuzzParseMetadata(f *testing.F) {
	f.Add("$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40")
	f.Fuzz(func(t *testing.T, reply string) {
		m, ok := parseMetadata(reply)
		if again, _ := parseMetadata(fmt.Sprintf("$JS.ACK.S.C.1.%d.%d.%d.%d", m.Seq, m.delivery, m.Time, m.Pending)); ok && again != m {
			t.Errorf("parseMetadata(%q) = %+v, written and read again %+v", reply, m, again)
		}
	})
}

func TestGoneError(t *testing.T) {
	t.Parallel()
	for want, said := range map[string][2]string{
		"the consumer was deleted: 503 no responders":     {"503", ""},
		"the consumer was deleted: 409 Consumer Deleted":  {"409", "Consumer Deleted"},
		"the consumer was deleted: 500":                   {"500", ""},
		"the consumer was deleted: 503 Leader Not Chosen": {"503", "Leader Not Chosen"},
	} {
		if got := goneError(said[0], said[1]); got.Error() != want || !IsTransient(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestSilence checks that a consumer fails when it is silent with a request open, but not during a slow
// delivery.
func TestSilence(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, tt := range []struct {
		name    string
		open    int
		heard   time.Duration // ago
		taking  bool
		isThere bool
	}{
		{"heard of", 1, silenceMax, false, true},
		{"silent", 1, silenceMax + time.Second, false, false},
		{"nothing asked for", 0, time.Hour, false, true},
		{"its reader is slow", 1, time.Hour, true, true},
	} {
		lost, fail := context.WithCancelCause(t.Context())
		p := &Pull{open: tt.open, lost: lost, fail: fail}
		p.lastHeard.Store(now.Add(-tt.heard).UnixNano())
		if tt.taking {
			p.delivery.Lock()
		}
		p.checkSilence(now)
		if isThere := p.lost.Err() == nil; isThere != tt.isThere {
			t.Errorf("%s: taken to be there: %v, want %v", tt.name, isThere, tt.isThere)
		}
	}
}

func TestHeartbeatRevealsLostLastDeliveries(t *testing.T) {
	t.Parallel()
	for sent, want := range map[string]error{"7": nil, "8": errOutOfOrder, "": nil} {
		lost, fail := context.WithCancelCause(t.Context())
		p := &Pull{last: 7, lost: lost, fail: fail}
		p.status(&nats.Msg{Header: nats.Header{"Status": {"100"}, "Nats-Last-Consumer": {sent}}})
		if got := context.Cause(p.lost); !errors.Is(got, want) {
			t.Errorf("7 received and %q sent: got %v, want %v", sent, got, want)
		}
	}
}

// The server refuses unknown fields, so Long, Want and Via must not reach it.
func TestConsumerRequestHasOnlyTheServersFields(t *testing.T) {
	t.Parallel()
	const fixed = `"name":"c","ack_policy":"none","replay_policy":"instant","inactive_threshold":60000000000,"mem_storage":true,"num_replicas":1}`
	start := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for want, cfg := range map[string]ConsumerConfig{
		`{"deliver_policy":"all",`: {Long: true, Want: 5, Via: new(Requester)},
		`{"deliver_policy":"all","filter_subjects":["a.*"],"headers_only":true,`:     {Filters: []string{"a.*"}, Headers: true},
		`{"deliver_policy":"by_start_sequence","opt_start_seq":7,`:                   {StartSeq: 7},
		`{"deliver_policy":"by_start_time","opt_start_time":"2026-03-01T12:00:00Z",`: {Start: &start},
	} {
		got, err := json.Marshal(cfg.onServer("c"))
		if err != nil || string(got) != want+fixed {
			t.Errorf("%+v: got %s, %v; want %s", cfg, got, err, want+fixed)
		}
	}
}
