//go:build network && linux

package network

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// awaitWorking waits until new customers of every partition are stored, evaluated, looked up on these hosts
// and delivered, through every client. It logs when each part first worked.
func (s *shop) awaitWorking(since time.Time, hosts []*host) {
	s.t.Helper()
	var times []string
	var mu sync.Mutex
	measure := func(what string, err error) {
		if err != nil {
			s.t.Errorf("%s: %v", what, err)
		}
		mu.Lock()
		defer mu.Unlock()
		times = append(times, fmt.Sprintf("%s %.1f s", what, time.Since(since).Seconds()))
	}
	bySDK, byGateway := s.newKeys(), s.newKeys()
	keys := slices.Concat(bySDK, byGateway)
	var parts sync.WaitGroup
	parts.Go(func() {
		measure("SDK stores", s.checkOut(s.producer.Publish, bySDK))
		// Before that, the watchers may still get what was under way when the fault began.
		now, arrived := time.Now(), s.arrived.Load()
		measure("SDK watches", s.poll(s.watcherGetsEntryAfter(now)))
		measure("CLI watches", s.poll(s.commandPrintsCustomerAfter(arrived)))
	})
	parts.Go(func() { measure("gateway stores", s.checkOut(s.throughGateway, byGateway)) })
	parts.Go(func() { measure("HTTP answers", s.pollEach(keys, isMemberOn("cart", hosts))) })
	parts.Go(func() { measure("SDK answers", s.pollEach(keys, s.isMember)) })
	parts.Go(func() { measure("delivered", s.poll(func(context.Context) error { return s.model.delivered(keys) })) })
	parts.Wait()
	load, _ := os.ReadFile("/proc/loadavg") // it only qualifies the times
	s.t.Logf("%s (load %.14s)", strings.Join(times, ", "), load)
	if s.t.Failed() {
		s.t.FailNow()
	}
}

func (s *shop) checkOut(through route, keys []string) error {
	return parallel.Each(len(keys), len(keys), func(i int) error { return s.visit(through, keys[i], false) })
}

func (s *shop) pollEach(keys []string, check func(ctx context.Context, key string) error) error {
	return parallel.Each(len(keys), len(keys), func(i int) error {
		return s.poll(func(ctx context.Context) error { return check(ctx, keys[i]) })
	})
}

func isMemberOn(audience string, hosts []*host) func(context.Context, string) error {
	return func(ctx context.Context, key string) error {
		for _, h := range hosts {
			body, err := get(ctx, h.url("/v1/audiences/"+audience+"/members/"+key))
			if err != nil {
				return err
			}
			if !strings.Contains(body, `"member":true`) {
				return fmt.Errorf("%s on %s: got %s, want a member", key, h.address, body)
			}
		}
		return nil
	}
}

func (s *shop) isMember(ctx context.Context, key string) error {
	member, err := s.subscriber.IsMember(ctx, "cart", usher.UserKey(key))
	if err == nil && !member {
		return fmt.Errorf("%s is not a member", key)
	}
	return err
}

// watcherGetsEntryAfter accepts any customer, because a watcher misses transitions while it is cut off.
func (s *shop) watcherGetsEntryAfter(since time.Time) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			t, err := s.watcher.Next(ctx)
			if err != nil || t.At.After(since) {
				return err
			}
		}
	}
}

func (s *shop) commandPrintsCustomerAfter(last int64) func(context.Context) error {
	return func(context.Context) error {
		out := s.watchCommand.Out.String()
		for n := last + 1; n <= s.arrived.Load(); n++ {
			if strings.Contains(out, fmt.Sprint(" customer", n, " ")) {
				return nil
			}
		}
		return fmt.Errorf("it has printed no customer after number %d\n%s", last, s.watchCommand.Err)
	}
}

// steadyRounds is how many rounds of look-ups must succeed in a row. If a third of the requests still went to
// a lost node, a round of six would succeed once in eleven.
const steadyRounds = 10

// awaitSteady waits until look-ups succeed without the SDK's retries, which would hide a lost node.
func (s *shop) awaitSteady(since time.Time, hosts []*host) {
	s.t.Helper()
	keys := s.newKeys()
	var began time.Time
	rounds := 0
	s.await("look-ups succeed steadily", func(ctx context.Context) error {
		if rounds == 0 {
			began = time.Now()
		}
		if err := s.lookUp(ctx, keys, hosts); err != nil {
			rounds = 0
			return err
		}
		rounds++
		if rounds < steadyRounds {
			return fmt.Errorf("got %d good rounds, want %d", rounds, steadyRounds)
		}
		return nil
	})
	s.t.Logf("look-ups were steady by %.1f s", began.Sub(since).Seconds())
	s.await("the members are counted", s.scanned)
	s.t.Logf("all snapshots were scanned by %.1f s", time.Since(since).Seconds())
}

// scanned succeeds once every owner has scanned its snapshots, and so knows all deadlines. A count waits for that,
// and a look-up of one user does not.
func (s *shop) scanned(ctx context.Context) error {
	_, err := s.bystander.Count(ctx, "cart")
	return err
}

// lookUp asks about each key once over NATS, and once on each host over HTTP.
func (s *shop) lookUp(ctx context.Context, keys []string, hosts []*host) error {
	for _, key := range keys {
		m, err := s.bystander.Conn().RequestWithContext(ctx, subject.RequestMembers, fmt.Appendf(nil, `{"audience": "cart", "key": %q}`, key))
		if err != nil {
			return err
		}
		if text := m.Header.Get("Nats-Service-Error"); text != "" {
			return errors.New(text)
		}
		for _, h := range hosts {
			if _, err := get(ctx, h.url("/v1/audiences/cart/members/"+key)); err != nil {
				return err
			}
		}
	}
	return nil
}

// outlast keeps looking up until the fault is that old, and then checks everything again.
func (s *shop) outlast(since time.Time, age time.Duration, hosts []*host) {
	s.t.Helper()
	if time.Since(since) >= age {
		return
	}
	keys := s.newKeys()
	var rounds, failed int
	ctx, cancel := context.WithDeadline(s.t.Context(), since.Add(age))
	defer cancel()
	for range retry.Ticks(ctx, 250*time.Millisecond) {
		attempt, end := context.WithTimeout(s.t.Context(), attemptMax)
		rounds++
		if s.lookUp(attempt, keys, hosts) != nil {
			failed++
		}
		end()
	}
	s.t.Logf("until %v, %d of %d rounds of look-ups failed; a new customer then takes:", age, failed, rounds)
	s.awaitWorking(time.Now(), hosts)
}

// watchReadiness polls the healthy nodes' /readyz until stop is called. A node may be unready only after an
// election that outlasts its allowance.
func (s *shop) watchReadiness(since time.Time) (stop func()) {
	var polls, unready int
	end := retry.Every(250*time.Millisecond, func(time.Time) {
		for _, h := range s.healthy {
			polls++
			_, err := get(s.t.Context(), h.url("/readyz"))
			if err == nil || s.t.Context().Err() != nil {
				continue
			}
			unready++
			// The node samples its writes each second, and may have missed the last one before the fault.
			longElection := time.Since(since) > natslink.ElectionMax-2*time.Second && !strings.Contains(err.Error(), "catching up")
			if !longElection {
				s.t.Errorf("after %v: %v; want a healthy node to stay ready", time.Since(since), err)
			}
		}
	})
	s.t.Cleanup(end)
	return func() {
		end()
		s.t.Logf("%d of %d readiness probes of the healthy nodes failed", unready, polls)
	}
}

// awaitUnready waits until a process that can store nothing says so.
func (s *shop) awaitUnready(since time.Time, url string) {
	s.t.Helper()
	s.await(url+" is not ready", func(ctx context.Context) error {
		if _, err := get(ctx, url+"/readyz"); err == nil || !strings.Contains(err.Error(), "503") {
			return errors.Join(errors.New("want status 503"), err)
		}
		return nil
	})
	s.t.Logf("%s was not ready by %.1f s", url, time.Since(since).Seconds())
}

func (s *shop) awaitOK(url string) {
	s.t.Helper()
	s.await(url+" succeeds", func(ctx context.Context) error {
		_, err := get(ctx, url)
		return err
	})
}
