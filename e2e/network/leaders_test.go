//go:build network && linux

package network

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/testutil"
)

const stepDown = "$JS.API.STREAM.LEADER.STEPDOWN."

var withoutEdit = flag.Bool("without-edit", false, "cut off the leader of all streams without an edit, for comparison")

// TestLeaderOfAllStreamsIsLostDuringEdit: the victim is cut off while the nodes read their logs for a new audience.
func TestLeaderOfAllStreamsIsLostDuringEdit(t *testing.T) {
	s := workingShop(t)
	const earlier = 20_000
	for i := range earlier {
		testutil.Must(t, s.producer.PublishAsync(t.Context(), usher.Event{UserID: fmt.Sprint("reader", i), Event: "Article Read"}))
	}
	testutil.Must(t, s.producer.Flush(t.Context()))
	js := s.jetStreamAsNode()
	names := js.StreamNames(t.Context())
	var moving sync.WaitGroup
	for name := range names.Name() {
		moving.Go(func() { s.elect(js, name, s.victim) })
	}
	moving.Wait()
	testutil.Must(t, names.Err())
	s.awaitWorking(time.Now(), s.hosts)

	file := s.write("new.yaml", "audience: readers\nwhen: {event: Article Read, within: 1h}\n")
	apply := []string{"apply", "--yes", "--count=false", file, "--config", s.folder("operator")}
	if !*withoutEdit {
		s.start(nil, apply...)
		s.victim.node.Await(t, s.victim.node.Err, `backfilling for a definition change" revision=2`)
	}
	since := s.isolate()
	s.awaitWorking(since, s.healthy)
	s.run(apply...)
	s.await("the edit has reached every reader", func(ctx context.Context) error {
		got, err := s.bystander.Count(ctx, "readers")
		if err == nil && got != earlier {
			return fmt.Errorf("got %d members, want %d", got, earlier)
		}
		return err
	})
	filter(t)
	s.judge()
}

func (c *cluster) jetStreamAsNode() jetstream.JetStream {
	js, err := jetstream.New(c.connectAsNode().NATS())
	testutil.Must(c.t, err)
	return js
}

// elect makes a host the leader of a stream. Any goroutine may call it.
func (c *cluster) elect(js jetstream.JetStream, name string, to *host) {
	err := c.poll(func(ctx context.Context) error {
		stream, err := js.Stream(ctx, name)
		if err != nil || stream.CachedInfo().Cluster.Leader == to.address {
			return err
		}
		request := map[string]any{"placement": map[string]string{"preferred": to.address}}
		err = replicas.Request(ctx, js.Conn(), stepDown+name, request, nil)
		return errors.Join(errors.New("another host leads it"), err)
	})
	if err != nil {
		c.t.Errorf("make %s the leader of %s: %v", to.address, name, err)
	}
}

// TestPagesGetEntriesOfAnElection: the leader of the transitions steps down during a burst.
func TestPagesGetEntriesOfAnElection(t *testing.T) {
	s := workingShop(t)
	s.operate("apply", "--yes", "--count=false", s.write("new.yaml", "audience: readers\nwhen: {event: Article Read, within: 1h}\n"))
	key := regexp.MustCompile(`public_\S+`).FindString(s.operate("keys", "create", "site", "--public"))
	js := s.jetStreamAsNode()
	var waiting atomic.Int64 // pages, and the request to step down
	for round := range 10 {
		ids := make([]string, 40)
		for i := range ids {
			ids[i] = fmt.Sprintf("5c1f9a56-6a71-4a2c-9d59-%06d%06d", round, i)
			waiting.Add(1)
			s.openPage(key, ids[i], `"audience":"readers"`, func() { waiting.Add(-1) })
		}
		// The burst's first entry makes the leader step down, while others are being stored.
		first, err := js.Conn().Subscribe("audiences.readers.*", func(*nats.Msg) {
			if err := replicas.Request(t.Context(), js.Conn(), stepDown+subject.StreamTransitions, struct{}{}, nil); err != nil {
				t.Logf("the leader has not stepped down: %v", err)
			}
			waiting.Add(-1)
		})
		testutil.Must(t, err)
		waiting.Add(1)
		testutil.Must(t, errors.Join(first.AutoUnsubscribe(1), js.Conn().Flush()))
		for _, id := range ids {
			testutil.Must(t, s.producer.PublishAsync(t.Context(), usher.Event{AnonymousID: id, Event: "Article Read"}))
		}
		s.await("every page has its entry", func(context.Context) error {
			if n := waiting.Load(); n > 0 {
				return fmt.Errorf("round %d: %d of %d pages lack it", round, n, len(ids))
			}
			return nil
		})
	}
}

// openPage follows an anonymous visitor's stream, and calls done once it has a text. It never reconnects.
func (s *shop) openPage(key, id, text string, done func()) {
	s.t.Helper()
	body, err := request(s.t.Context(), http.MethodPost, roamingGateway+"/v1/me/token?writeKey="+key, "", `{"anonymousId": "`+id+`"}`)
	testutil.Must(s.t, err)
	var visitor struct{ Token string }
	testutil.Must(s.t, json.Unmarshal([]byte(body), &visitor))
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, roamingGateway+"/v1/me/stream?writeKey="+key+"&token="+visitor.Token, nil)
	testutil.Must(s.t, err)
	response, err := http.DefaultClient.Do(r)
	testutil.Must(s.t, err)
	var reader sync.WaitGroup
	s.t.Cleanup(reader.Wait)
	reader.Go(func() {
		defer func() { _ = response.Body.Close() }()
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if strings.Contains(lines.Text(), text) {
				done()
				return
			}
		}
	})
	if response.StatusCode != http.StatusOK {
		s.t.Fatalf("the stream of %s: got %s", id, response.Status)
	}
}
