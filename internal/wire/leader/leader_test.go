package leader_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/wire/leader"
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
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T", Subjects: []string{"t.>"}})
	check(t, err)
	own := map[int]string{2: "t.vip.ann", 5: "t.new.ann", 20_000: "t.vip.ann"}
	for seq := 1; seq <= 21_000; seq++ {
		subj, ok := own[seq]
		if !ok {
			subj = fmt.Sprint("t.vip.", seq)
		}
		if _, err = js.PublishAsync(subj, nil); seq%1000 == 0 {
			<-js.PublishAsyncComplete()
		}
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
	for subj, want := range map[string][]uint64{"t.vip.ann": {1, 12_000, 4000}, "t.new.ann": {1}, "t.old.ann": {1}} {
		check(t, leader.Index(t.Context(), nc, "T", subj))
		if got := searches(); !slices.Equal(got, want) {
			t.Errorf("%s: got searches from %v, want %v", subj, got, want)
		}
	}
}
