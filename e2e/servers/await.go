package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// readyMax is the timeout of every wait. It expires only when something is broken.
	readyMax   = 90 * time.Second
	readyStep  = 50 * time.Millisecond
	requestMax = 5 * time.Second
)

// AwaitReady waits until every running server is healthy (it has caught up
// with every stream that it keeps), the cluster has a leader, and every stream
// has one.
func (c *Cluster) AwaitReady(t testing.TB) {
	t.Helper()
	c.await(t, "every running server is healthy", c.healthy)
	nc := c.Connect(t, "usher")
	defer nc.Close()
	c.await(t, "every stream has a leader", func(ctx context.Context) error { return allStreamsLed(ctx, nc) })
}

// await calls check until it succeeds.
func (c *Cluster) await(t testing.TB, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), readyMax)
	defer cancel()
	tick := time.NewTicker(readyStep)
	defer tick.Stop()
	for {
		if c.running() == 0 {
			t.Fatalf("no server runs; %s logged:\n%s", c.servers[0].Name, c.servers[0].logTail())
		}
		asking, done := context.WithTimeout(ctx, requestMax)
		err := check(asking)
		done()
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("waited %v until %s: %v", readyMax, what, err)
		}
	}
}

// portTaken waits until every started server listens, and reports whether one ended because its address was
// in use.
func (c *Cluster) portTaken(t testing.TB) bool {
	t.Helper()
	taken := false
	c.awaitEach(t, "every server listens", func(s *Server) bool {
		running := s.Running() // before its log is read
		log := s.Log()
		if !running && strings.Contains(log, "address already in use") {
			taken = true
		}
		return taken || !running || strings.Contains(log, s.listens())
	})
	return taken
}

// listens returns the text that a server logs once it listens on all its addresses.
func (s *Server) listens() string {
	if s.cluster.config.Servers == 1 {
		return "Server is ready"
	}
	return "Listening for route connections"
}

// awaitEach waits until a condition holds for every server.
func (c *Cluster) awaitEach(t testing.TB, what string, so func(*Server) bool) {
	t.Helper()
	tick := time.NewTicker(readyStep)
	defer tick.Stop()
	end := time.After(readyMax)
	for _, s := range c.servers {
		for !so(s) {
			select {
			case <-tick.C:
			case <-end:
				t.Fatalf("waited %v until %s; %s logged:\n%s", readyMax, what, s.Name, s.logTail())
			}
		}
	}
}

// healthy runs the health check of every running server.
func (c *Cluster) healthy(ctx context.Context) error {
	for _, s := range c.servers {
		if !s.Running() {
			continue
		}
		if err := s.health(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) running() int {
	n := 0
	for _, s := range c.servers {
		if s.Running() {
			n++
		}
	}
	return n
}

func (s *Server) health(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.monitor+"/healthz", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	defer func() { _ = answer.Body.Close() }() // only read from
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	var body struct {
		Error string `json:"error"`
	}
	_ = json.NewDecoder(answer.Body).Decode(&body) // the status says enough
	return fmt.Errorf("%s: %s: %s", s.Name, answer.Status, body.Error)
}

// allStreamsLed returns an error unless every stream has a leader.
func allStreamsLed(ctx context.Context, nc *nats.Conn) error {
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	names := js.StreamNames(ctx)
	for name := range names.Name() {
		stream, err := js.Stream(ctx, name)
		if err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
		if info := stream.CachedInfo(); info.Cluster != nil && info.Cluster.Leader == "" {
			return fmt.Errorf("stream %s has no leader", name)
		}
	}
	return names.Err()
}

// StreamLeader is the index of the server that leads a stream, and -1 while
// none does.
func (c *Cluster) StreamLeader(t testing.TB, stream string) int {
	t.Helper()
	nc := c.Connect(t, "usher")
	defer nc.Close()
	var info struct {
		Cluster struct {
			Leader string `json:"leader"`
		} `json:"cluster"`
	}
	if err := c.request(t, nc, "$JS.API.STREAM.INFO."+stream, nil, &info); err != nil {
		return -1
	}
	return c.index(info.Cluster.Leader)
}

// MetaLeader is the index of the server that leads the cluster, and -1 while
// none does.
func (c *Cluster) MetaLeader(t testing.TB) int {
	t.Helper()
	for _, s := range c.servers {
		ctx, cancel := context.WithTimeout(t.Context(), requestMax)
		leader, err := s.metaLeader(ctx)
		cancel()
		if err == nil && leader != "" {
			return c.index(leader)
		}
	}
	return -1
}

// metaLeader is the leader that this server knows of.
func (s *Server) metaLeader(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.monitor+"/jsz", nil)
	if err != nil {
		return "", err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = answer.Body.Close() }() // only read from
	var body struct {
		Meta struct {
			Leader string `json:"leader"`
		} `json:"meta_cluster"`
	}
	err = json.NewDecoder(answer.Body).Decode(&body)
	return body.Meta.Leader, err
}

func (c *Cluster) index(name string) int {
	for i, s := range c.servers {
		if s.Name == name {
			return i
		}
	}
	return -1
}

// StepDown makes a stream's leader step down. It does not wait for the election.
func (c *Cluster) StepDown(t testing.TB, stream string) {
	t.Helper()
	nc := c.Connect(t, "usher")
	defer nc.Close()
	c.await(t, "the leader of "+stream+" has stepped down", func(context.Context) error {
		return c.request(t, nc, "$JS.API.STREAM.LEADER.STEPDOWN."+stream, nil, nil)
	})
}

// MetaStepDown makes the cluster's meta leader step down.
func (c *Cluster) MetaStepDown(t testing.TB) {
	t.Helper()
	nc := c.Connect(t, "system")
	defer nc.Close()
	c.await(t, "the cluster's leader has stepped down", func(context.Context) error {
		return c.request(t, nc, "$JS.API.META.LEADER.STEPDOWN", nil, nil)
	})
}

// request sends one request to the JetStream API.
func (c *Cluster) request(t testing.TB, nc *nats.Conn, subject string, body []byte, answer any) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), requestMax)
	defer cancel()
	m, err := nc.RequestWithContext(ctx, subject, body)
	if err != nil {
		return err
	}
	var head struct {
		Error *struct {
			Description string `json:"description"`
		} `json:"error"`
	}
	if err := json.Unmarshal(m.Data, &head); err != nil {
		return err
	}
	if head.Error != nil {
		return errors.New(head.Error.Description)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(m.Data, answer)
}
