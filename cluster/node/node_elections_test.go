package node

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/notice"
)

func TestEachElectionIsAnnouncedOnce(t *testing.T) {
	t.Parallel()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true})
	testutil.Must(t, err)
	srv.Start()
	defer srv.Shutdown()
	nc, err := nats.Connect("", nats.InProcessServer(srv), nats.Timeout(testutil.Timeout))
	testutil.Must(t, err)
	defer nc.Close()
	notices := make(chan *nats.Msg, 10)
	_, err = nc.ChanSubscribe(notice.SubjectElected, notices)
	testutil.Must(t, err)

	const first, second = `"2026-01-01T00:00:00Z"`, `"2026-01-01T00:00:09Z"`
	var announced time.Time
	for _, since := range []string{first, first, "null", first, second, second} {
		info, err := nc.Subscribe("$JS.API.STREAM.INFO."+subject.StreamTransitions, func(m *nats.Msg) {
			_ = m.Respond([]byte(`{"cluster": {"leader": "a", "leader_since": ` + since + `}}`)) // a notice is then missing
		})
		testutil.Must(t, err)
		announced = announceElection(t.Context(), nc, announced)
		testutil.Must(t, info.Unsubscribe())
	}
	testutil.Must(t, nc.FlushTimeout(testutil.Timeout))
	var got []string
	for len(notices) > 0 {
		got = append(got, string((<-notices).Data))
	}
	if want := []string{`{"at":` + first + `}`, `{"at":` + second + `}`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
