package leader_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestReadsOfOneUser checks results, and that no request makes the server search many files.
func TestReadsOfOneUser(t *testing.T) {
	server, err := embedded.Start(embedded.Config{Data: t.TempDir()})
	check(t, err)
	defer func() { check(t, server.Shutdown()) }()
	nc, err := nats.Connect("", nats.InProcessServer(server.InProcess()))
	check(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	check(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T", Subjects: []string{"t.>"}})
	check(t, err)
	own := map[int]string{2: "t.vip.ann", 5: "t.new.ann", 20_000: "t.vip.ann"}
	last := map[string]uint64{}
	for seq := 1; seq <= 21_000; seq++ {
		subj, ok := own[seq]
		if !ok {
			subj = fmt.Sprint("t.vip.", seq)
		}
		if _, err = js.PublishAsync(subj, nil, jetstream.WithExpectLastSequencePerSubject(last[subj])); seq%1000 == 0 {
			<-js.PublishAsyncComplete()
		}
		last[subj] = uint64(seq)
		check(t, err)
	}
	requests := make(chan *nats.Msg, 100)
	_, err = nc.ChanSubscribe(leader.Prefix+"T", requests)
	check(t, err)
	searches := func() (from []uint64) {
		check(t, nc.Flush())
		for len(requests) > 0 {
			var q leader.Query
			if check(t, json.Unmarshal((<-requests).Data, &q)); q.Next != "" {
				from = append(from, q.Seq)
			}
		}
		return from
	}

	for from, want := range map[uint64]uint64{1: 2, 3: 5, 6: 20_000, 20_000: 20_000, 20_001: 0} {
		m, err := leader.Get(t.Context(), nc, "T", leader.Query{Seq: from, Next: "t.*.ann"})
		check(t, err)
		if searched := searches(); m == nil && (want > 0 || searched != nil) || m != nil && m.Seq != want {
			t.Errorf("from %d: got %+v after searches from %v, want sequence %d", from, m, searched, want)
		}
	}
	for subj, want := range map[string][]uint64{"t.vip.ann": {2, 20_000}, "t.new.ann": {5}, "t.old.ann": nil} {
		history, err := leader.History(t.Context(), nc, "T", subj)
		check(t, err)
		var got []uint64
		for _, m := range history {
			got = append(got, m.Seq)
		}
		if searched := searches(); !slices.Equal(got, want) || searched != nil {
			t.Errorf("%s: got %v after searches from %v, want %v without a search", subj, got, searched, want)
		}
	}

	for _, previous := range []uint64{20_000, 21_001} {
		_, err = js.Publish(t.Context(), "t.vip.ann", nil, jetstream.WithExpectLastSequencePerSubject(previous))
		check(t, err)
	}
	check(t, stream.DeleteMsg(t.Context(), 21_001))
	history, err := leader.History(t.Context(), nc, "T", "t.vip.ann")
	if check(t, err); !slices.EqualFunc(history, []uint64{2, 20_000, 21_002}, func(m *leader.Message, seq uint64) bool { return m.Seq == seq }) {
		t.Errorf("with a missing predecessor: got %d messages, want 2, 20000 and 21002", len(history))
	}
}
