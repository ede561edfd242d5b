package destination

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// fillFiles stores four files of another audience's transitions, one a minute for 32 minutes.
func (s *termSite) fillFiles() {
	s.t.Helper()
	data := make([]byte, 512<<10)
	for range 32 {
		pass(time.Minute)
		_, err := s.admin.js.Publish(s.t.Context(), subject.Transition("other", "zoe"), data)
		testutil.Must(s.t, err)
	}
}

// createIdleConsumer leaves a destination that no node runs.
func (s *termSite) createIdleConsumer() {
	s.apply(`"audience": "cart"`)
	node := s.start("a", 0)
	node.stop()
	node.running.Wait()
}

// watchSteps returns a function that checks how the requests since its last call began: with "index", "pull" or "ack",
// each without its repetitions.
func (s *termSite) watchSteps() (wantFirst func(...string)) {
	requests := make(chan *nats.Msg, 10_000)
	nc := s.connect("observer").conn.NATS()
	_, err := nc.ChanSubscribe("$JS.>", requests)
	testutil.Must(s.t, err)
	testutil.Must(s.t, nc.Flush())
	return func(want ...string) {
		s.t.Helper()
		var got []string
		for len(requests) > 0 {
			switch m := <-requests; {
			case strings.Contains(m.Subject, ".MSG.GET.") && bytes.Contains(m.Data, []byte("absent")):
				got = append(got, "index")
			case strings.Contains(m.Subject, ".MSG.NEXT."+subject.StreamTransitions):
				got = append(got, "pull")
			case strings.HasPrefix(m.Subject, "$JS.ACK.") && string(m.Data) == "+ACK":
				got = append(got, "ack")
			}
		}
		got = slices.DeleteFunc(got, func(step string) bool { return !slices.Contains(want, step) })
		got = slices.Compact(got)
		if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
			s.t.Errorf("got the requests %v, want %v first", got, want)
		}
	}
}

func TestDurableReadersHaveOldFilesIndexedFirst(t *testing.T) {
	const latency = time.Minute // after which the indexes are due for renewal
	for name, start := range map[string]func(*termSite) *nats.Conn{
		"a mirror": func(s *termSite) *nats.Conn {
			s.apply(`"audience": "cart", "from": "members"`)
			return s.start("a", latency).conn.NATS()
		},
		"Consume": func(s *termSite) *nats.Conn {
			nc := s.connect("a").conn.NATS()
			client, err := usher.FromConn(nc)
			testutil.Must(s.t, err)
			var running sync.WaitGroup
			running.Go(func() {
				defer client.Close()
				handle := func(context.Context, usher.Transition) error { <-time.After(latency); return nil }
				if err := client.Consume(s.t.Context(), "crm", "cart", handle, usher.FromMembers()); err != nil {
					s.t.Error(err)
				}
			})
			s.t.Cleanup(running.Wait)
			return nc
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTermSite(t, func(t *testing.T, s *termSite) {
				stream, err := s.admin.js.Stream(t.Context(), subject.StreamTransitions)
				testutil.Must(t, err)
				s.toggle("cart", "ann")
				s.fillFiles()
				wantFirst := s.watchSteps()
				nc := start(s)
				pass(5500 * time.Millisecond)
				wantFirst("index", "pull")

				for name := range stream.ConsumerNames(t.Context()).Name() { // it falls behind, as with a full window
					_, err := stream.PauseConsumer(t.Context(), name, time.Now().Add(time.Hour))
					testutil.Must(t, err)
				}
				s.toggle("cart", "bob")
				testutil.Must(t, nc.ForceReconnect())
				pass(4 * time.Second)
				wantFirst("index", "pull")

				pass(latency)
				wantFirst("index", "ack")
			})
		})
	}
}

func TestPreviewOfAnEditHasOldFilesIndexedFirst(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.createIdleConsumer()
		s.toggle("cart", "ann")
		s.fillFiles()
		wantFirst := s.watchSteps()
		c := &dropCounter{Service: s.admin, info: s.consumer()}
		testutil.Must(t, c.eachPending(t.Context(), func(*jetstream.RawStreamMsg) {}))
		pass(time.Second)
		wantFirst("index", "pull")
	})
}

func TestLagNeedsNoLongSearch(t *testing.T) {
	for name, tt := range map[string]struct {
		steps string // a user's entry, or "files"
		want  time.Duration
	}{
		"next to the position": {"ann files bob", 32 * time.Minute},
		"in the last files":    {"files ann bob cy", 0},
		"a single one":         {"files ann files", 32 * time.Minute},
		"evenly spread":        {"files ann files bob", 32 * time.Minute},
		"only an estimate":     {"files ann bob files", 47 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withTermSite(t, func(t *testing.T, s *termSite) {
				s.createIdleConsumer()
				for step := range strings.FieldsSeq(tt.steps) {
					if step == "files" {
						s.fillFiles()
					} else {
						s.toggle("cart", step)
					}
				}
				pass(time.Second)
				in, err := inspect(t.Context(), s.admin.js)
				testutil.Must(t, err)
				oldest, err := in.oldestPending(t.Context(), s.consumer())
				testutil.Must(t, err)
				if got := time.Since(oldest.stored).Round(time.Minute); got != tt.want || oldest.Audience != "cart" {
					t.Errorf("got a lag of %v in %q, want %v in cart", got, oldest.Audience, tt.want)
				}
			})
		})
	}
}

func TestIdleConsumerWithTwoFiltersStaysNearTheEnd(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "vip", "on_erasure": "remove"`)
		s.start("a", 0)
		s.toggle("vip", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		var end uint64
		for range 24 { // three files
			ack, err := s.admin.js.Publish(t.Context(), subject.Transition("other", "zoe"), make([]byte, 512<<10))
			testutil.Must(t, err)
			end = ack.Sequence
		}
		s.wantAfter(3 * idlePollEvery)
		if info := s.consumer(); info.Delivered.Stream != end+1 || hasPending(info) {
			t.Errorf("got the last delivery %d, pending: %t; want %d and nothing pending", info.Delivered.Stream, hasPending(info), end+1)
		}
	})
}
