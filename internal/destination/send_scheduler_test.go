package destination

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// rig runs a scheduler on a fake clock, with a stream and a receiver in memory.
type rig struct {
	*scheduler
	limits  preset.Limits
	respond func(keys []string) int // an HTTP status; called with mu held
	started time.Time

	mu        sync.Mutex
	stream    map[uint64]*record
	last      map[string]*record
	requests  [][]string // each item as "key type"
	delivered []string
	ids       []string
}

func newRig(t *testing.T, cfg Config, limits preset.Limits, respond func([]string) int) *rig {
	t.Helper()
	limits.Items = max(limits.Items, 1)
	r := &rig{limits: limits, respond: respond, started: time.Now(), stream: map[uint64]*record{}, last: map[string]*record{}}
	cfg.Sender = r
	e := &Engine{cfg: cfg, log: slog.New(slog.DiscardHandler), filter: &filter{cfg: &cfg.Destination, read: r.read}}
	e.filter.adapt(limits)
	e.filter.barrier = func(context.Context, CaughtUpRequest) (uint64, error) { return 0, nil }
	r.scheduler = e.newScheduler(e.policy(), new(tally), func(context.Context, []outcome) {})
	r.extend(time.Now().AddDate(1, 0, 0))
	var running sync.WaitGroup
	running.Go(func() { r.run(t.Context()) })
	t.Cleanup(running.Wait)
	return r
}

func storedConfig(d preset.Config) Config { return Config{Destination: d, Created: time.Now()} }

// simulate runs a parallel test on a fake clock.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (r *rig) Limits() preset.Limits { return r.limits }

func (r *rig) Encode(id string, t *usher.Transition) (preset.Item, error) {
	if t.Key == "unmappable" {
		return preset.Item{}, errors.New("no such field")
	}
	return preset.Item{ID: id, Body: fmt.Appendf(nil, "%s %s", t.Key, t.Type)}, nil
}

func (r *rig) Write(_ context.Context, batch []preset.Item) preset.Result {
	<-time.After(2 * time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	var items []string
	for _, item := range batch {
		items, r.ids = append(items, string(item.Body)), append(r.ids, item.ID)
	}
	r.requests = append(r.requests, items)
	status := r.respond(items)
	result := preset.Result{Outcome: preset.Classify(status), Status: status, Err: fmt.Errorf("status %d", status)}
	switch status {
	case http.StatusOK:
		r.delivered, result.Err = append(r.delivered, items...), nil
	case http.StatusGone:
		result.Outcome = preset.Gone
	case http.StatusTooManyRequests:
		result.RetryAfter = time.Second
		if result.PerAddress = r.filter.cfg.To == "fcm"; result.PerAddress {
			result.RetryAfter = time.Minute
		}
	}
	return result
}

func (r *rig) read(_ context.Context, q query) (*record, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.Last != "" {
		return r.last[q.Last], nil
	}
	if q.Next != "" {
		return nil, errors.New("a search would hold the stream")
	}
	return r.stream[q.Seq], nil
}

// move stores a key's next transition and passes it to the scheduler. Keys that
// begin with "anon" have no user ID.
func (r *rig) move(key string, cause usher.Cause, mergedWith string) {
	r.mu.Lock()
	subject, n, predecessor, userID := "transitions.cart."+key, uint64(1), uint64(0), key
	if last := r.last[subject]; last != nil {
		n, predecessor = last.N+1, last.seq
	}
	if strings.HasPrefix(key, "anon") {
		userID = ""
	}
	seq, now := uint64(len(r.stream)+1), time.Now()
	stored, _ := newRecord(subject, seq, now, nil, fmt.Appendf(nil,
		`{"type":%q,"audience":"cart","key":%q,"userId":%q,"n":%d,"position":"%d-%d-0","at":%q,"cause":%q,"mergedWith":%q}`,
		[]usher.TransitionType{usher.Exited, usher.Entered}[n%2], key, userID, n, now.UnixMilli(), seq, now.Format(time.RFC3339Nano), cause, mergedWith))
	stored.predecessor = predecessor
	if userID == "" {
		stored.AnonymousID = key
	}
	r.stream[seq], r.last[subject] = stored, stored
	r.mu.Unlock()
	d := &delivery{record: stored, arrived: now}
	if skip := r.filter.onArrival(stored); skip != "" {
		r.tally.settle([]outcome{{delivery: d, skip: skip}})
		return
	}
	r.add(d)
}

func (r *rig) toggle(keys ...string) {
	for _, key := range keys {
		r.move(key, usher.CauseEvent, "")
	}
}

func (r *rig) toggleMany(prefix string, n int) {
	for i := range n {
		r.toggle(fmt.Sprint(prefix, i))
	}
}

func (r *rig) setResponse(respond func([]string) int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.respond = respond
}

// seen returns the number of requests and the delivered items.
func (r *rig) seen() (requests int, delivered []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.requests), slices.Clone(r.delivered)
}

func always(status int) func([]string) int { return func([]string) int { return status } }

// refusing fails every request that holds a key that begins with "bad".
func refusing(status int) func([]string) int {
	return func(items []string) int {
		if slices.ContainsFunc(items, func(item string) bool { return strings.HasPrefix(item, "bad") }) {
			return status
		}
		return http.StatusOK
	}
}

func TestFailingUsersDelayNobody(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stored        bool
		status, users int
	}{{true, 400, 1000}, {true, 500, 10_000}, {false, 400, 10_000}, {true, 403, 100}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cfg := Config{}
				if c.stored {
					cfg = storedConfig(preset.Config{})
				}
				r := newRig(t, cfg, preset.Limits{}, refusing(c.status))
				r.toggleMany("bad", c.users)
				pass(2 * time.Second)
				for i := range 3 {
					r.toggle(fmt.Sprint("good", i))
					pass(600 * time.Millisecond)
					if _, delivered := r.seen(); len(delivered) != i+1 {
						t.Fatalf("user %d waits: delivered %v", i, delivered)
					}
				}
			})
		})
	}
}

func TestUsersAmongFailingOnes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, func(items []string) int {
			return map[bool]int{true: http.StatusInternalServerError, false: http.StatusOK}[strings.HasPrefix(items[0], "anon")]
		})
		r.extend(time.Time{})
		for i := range 20 {
			r.toggle(fmt.Sprint("known", i))
			r.toggleMany(fmt.Sprint("anon", i, "-"), 100)
		}
		r.extend(time.Now().Add(time.Hour))
		pass(10 * time.Second)
		if requests, delivered := r.seen(); len(delivered) != 20 {
			t.Errorf("%d delivered in %d requests", len(delivered), requests)
		}
	})
}

func TestThrottling(t *testing.T) {
	t.Parallel()
	bucket := func(burst int) func() bool { return rate.NewLimiter(10, burst).Allow }
	for name, limiter := range map[string]func() func() bool{
		"token bucket": func() func() bool { return bucket(10) },
		"small bucket": func() func() bool { return bucket(3) },
		"fixed window": func() func() bool {
			taken := map[int64]int{}
			return func() bool { taken[time.Now().Unix()]++; return taken[time.Now().Unix()] <= 10 }
		},
		"sliding window": func() func() bool {
			var taken []time.Time
			return func() bool {
				if len(taken) >= 10 && time.Since(taken[len(taken)-10]) < time.Second {
					return false
				}
				taken = append(taken, time.Now())
				return true
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				pass(300 * time.Millisecond)
				allow := limiter()
				var finished, refused time.Time
				r := newRig(t, Config{Destination: preset.Config{Attempts: 1}}, preset.Limits{}, func([]string) int {
					if since := time.Since(refused); since > 5*time.Millisecond && since < time.Second {
						t.Errorf("a request came %v after Retry-After: 1", since)
					}
					if finished = time.Now(); allow() {
						return http.StatusOK
					}
					refused = time.Now()
					return http.StatusTooManyRequests
				})
				r.toggleMany("u", 500)
				pass(5 * time.Minute)
				requests, delivered := r.seen()
				took := finished.Sub(r.started)
				if t.Logf("%v, %d requests", took, requests); len(delivered) != 500 || requests > 650 || took > time.Minute {
					t.Errorf("%d delivered", len(delivered))
				}
			})
		})
	}
}

func TestOneDeviceIsThrottledAlone(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{To: "fcm"}), preset.Limits{}, refusing(http.StatusTooManyRequests))
		r.toggle("bad")
		for i := range 10 {
			pass(25 * time.Second)
			r.toggle(fmt.Sprint("good", i))
			pass(100 * time.Millisecond)
			if _, delivered := r.seen(); len(delivered) != i+1 {
				t.Fatalf("user %d waits", i)
			}
		}
		pass(time.Hour)
		if c := r.tally.snapshot(); c.DeadLettered != 1 || c.Throttled != defaultAttempts {
			t.Errorf("counts %+v", c)
		}

		r.setResponse(always(http.StatusTooManyRequests)) // the project's quota
		r.toggleMany("u", 100)
		pass(time.Second)
		if r.state() != StateThrottled {
			t.Errorf("the state is %s", r.state())
		}
		pass(time.Hour)
		r.setResponse(always(http.StatusOK))
		pass(10 * time.Minute)
		if c := r.tally.snapshot(); c.Delivered != 110 || c.DeadLettered != 1 {
			t.Errorf("counts %+v", c)
		}
	})
}

func TestUnknownUserInTheURL(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := preset.Config{Params: map[string]any{"user": nil}}
		r := newRig(t, storedConfig(cfg), preset.Limits{}, refusing(http.StatusNotFound))
		r.toggle("bad")
		pass(100 * time.Millisecond)
		r.toggle("good")
		pass(2 * time.Second)
		if c := r.tally.snapshot(); c.Delivered != 1 || c.DeadLettered != 1 || c.Failures != 2 {
			t.Errorf("counts %+v", c)
		}
	})
}

func TestWindowsShareTheBudget(t *testing.T) {
	t.Parallel()
	h, windows := newHost(), make([]int, 50)
	for range 20 {
		for i, w := range windows {
			windows[i] = h.resize(w, w, pendingMax)
		}
	}
	if h.windows > windowBudget || h.resize(0, windowMin, pendingMax) <= windowMin {
		t.Errorf("full windows of %v leave no room for another to grow", windows)
	}
	if !h.keepPayload(payloadBudget) || h.keepPayload(1) {
		t.Error("the bodies are not bounded by the budget")
	}
}

func TestRateLimit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{Mode: preset.Trigger}), preset.Limits{Rate: 20}, always(http.StatusOK))
		r.extend(time.Time{})
		r.toggleMany("left", 1000) // skips use none of the rate
		r.toggleMany("left", 1000)
		r.toggleMany("u", 100)
		r.extend(time.Now().Add(time.Hour))
		pass(2 * time.Second)
		if requests, _ := r.seen(); requests < 39 || requests > 41 {
			t.Errorf("%d requests in 2 s at 20/s", requests)
		}
	})
}

func TestOutageLosesNothing(t *testing.T) {
	t.Parallel()
	for status, state := range map[int]State{503: StateOutage, 404: StateOutage, 401: StateBlocked} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := newRig(t, storedConfig(preset.Config{Attempts: 2}), preset.Limits{Items: 10}, always(status))
				r.toggleMany("u", 200)
				r.toggleMany("u", 100)
				pass(24 * time.Hour)
				if requests, _ := r.seen(); r.state() != state || requests > 4000 {
					t.Errorf("state %s after %d requests", r.state(), requests)
				}
				r.setResponse(always(http.StatusOK))
				pass(probeWaitMax + 5*time.Second)
				_, delivered := r.seen()
				if len(delivered) != 300 || r.state() != StateRunning || slices.Index(delivered, "u7 entered") > slices.Index(delivered, "u7 exited") {
					t.Errorf("state %s, counts %+v", r.state(), r.tally.snapshot())
				}
			})
		})
	}
}

func TestFailingUsersEndAsDeadLetters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, refusing(http.StatusInternalServerError))
		r.toggleMany("bad", 5)
		pass(time.Hour)
		r.toggle("good")
		pass(time.Hour)
		if c := r.tally.snapshot(); c.Delivered != 1 || c.DeadLettered != 5 || r.state() != StateRunning {
			t.Errorf("state %s, counts %+v", r.state(), c)
		}
	})
}

func TestResponses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stored           bool
		status, requests int
		deadLetters      uint64
	}{
		{true, 400, 1, 1}, {true, 500, 3, 1}, {true, 408, 3, 1}, {true, 404, 3, 1}, {true, 422, 1, 1}, {true, 410, 1, 0},
		{false, 400, 3, 1}, {false, 401, 3, 1}, {false, 302, 3, 1}, {false, 410, 1, 1},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cfg := Config{Destination: preset.Config{Attempts: 3}}
				if c.stored {
					cfg.Created = time.Now()
				}
				r := newRig(t, cfg, preset.Limits{}, always(c.status))
				r.toggle("u")
				pass(time.Hour)
				requests, _ := r.seen()
				if n := r.tally.snapshot().DeadLettered; requests != c.requests || n != c.deadLetters || (r.state() == StateDisabled) != (n == 0) {
					t.Errorf("%d requests, %d dead letters, state %s", requests, n, r.state())
				}
			})
		})
	}
}

func TestBatches(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{Items: 64, Bytes: 600}, refusing(http.StatusBadRequest))
		r.toggle("alone")
		pass(100 * time.Millisecond)
		if requests, _ := r.seen(); requests != 1 {
			t.Fatalf("%d requests after 100 ms", requests)
		}
		r.toggle("bad", "unmappable")
		r.toggleMany("u", 200)
		r.toggleMany("u", 200)
		pass(time.Second)
		requests, _ := r.seen()
		if c := r.tally.snapshot(); c.Delivered != 401 || c.DeadLettered != 2 || requests > 40 {
			t.Errorf("%d requests, counts %+v", requests, c)
		}
		for _, items := range r.requests {
			keys := map[string]bool{}
			for _, item := range items {
				keys[strings.Fields(item)[0]] = true
			}
			if len(keys) < len(items) || len(strings.Join(items, ",")) >= 600 {
				t.Errorf("a batch is too large or repeats a user: %v", items)
			}
		}
	})
}

func TestDisplacedAreDropped(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, always(http.StatusOK))
		r.extend(time.Time{})
		for range 237 {
			r.toggle("busy")
		}
		if dropped := r.dropDisplaced(&delivery{record: r.stream[237]}); len(dropped) != 36 {
			t.Errorf("%d dropped", len(dropped))
		}
		r.extend(time.Now().Add(time.Hour))
		pass(time.Minute)
		if _, delivered := r.seen(); len(delivered) != 201 || delivered[200] != "busy entered" {
			t.Errorf("delivered %v", delivered)
		}
	})
}

// Rule 35a.
func TestExitWaitsForTheRetryOfItsEntry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, always(http.StatusBadGateway))
		r.toggle("ann")
		r.wantAfter(t, retryWaitMin/4)
		r.setResponse(always(http.StatusOK))
		r.toggle("ann", "bob")
		r.wantAfter(t, retryWaitMin/4, "bob entered")
		r.wantAfter(t, retryWaitMin, "bob entered", "ann entered", "ann exited")
	})
}

// Rule 35c.
func TestMergeEntryWaitsForTheAnonymousExit(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, always(http.StatusOK))
		r.toggle("anon")
		r.move("anon", usher.CauseMerge, "ann")
		r.move("ann", usher.CauseMerge, "anon")
		r.wantAfter(t, time.Second, "anon entered", "anon exited", "ann entered")
	})
}
