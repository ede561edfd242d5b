package handover

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// lamp is an audience whose members change at every event: each turns a
// trait on or off.
const lamp = `audience: lit
when: {trait: lamp, eq: true}
`

// load sends users' events and waits for the transition of each. A user has one event in flight at a time.
type load struct {
	t     *testing.T
	nc    *nats.Conn
	users []user

	mu      sync.Mutex
	open    int // events whose transition has not come
	doubled int
	samples []sample
	changed chan struct{} // closed when open falls to 0
}

type user struct {
	key       string
	partition int
	on        bool      // the value that was sent last
	sent      time.Time // of the event in flight, else zero
	events    int       // that gave their transition
}

// sample is one event: when it was sent, and how long it took.
type sample struct {
	user int
	sent time.Time
	took time.Duration
}

func newLoad(t *testing.T, connect func() *nats.Conn, users int) *load {
	t.Helper()
	l := &load{t: t, nc: connect(), changed: make(chan struct{})}
	for i := range users {
		key := fmt.Sprintf("u%d", i)
		token, err := subject.Encode(key)
		if err != nil {
			t.Fatal(err)
		}
		l.users = append(l.users, user{key: key, partition: subject.Partition(token, *partitions)})
	}
	subscriber := connect()
	sub, err := subscriber.Subscribe("audiences.lit.*", l.received)
	testutil.Must(t, err)
	testutil.Must(t, sub.SetPendingLimits(-1, -1))
	testutil.Must(t, subscriber.FlushTimeout(testutil.Timeout))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the publisher: %+v; the subscriber: %+v", l.nc.Stats(), subscriber.Stats())
		}
	})
	return l
}

// send sends a user's next event, unless one is in flight.
func (l *load) send(i int) {
	u := &l.users[i]
	l.mu.Lock()
	if !u.sent.IsZero() {
		l.mu.Unlock()
		return
	}
	u.on = !u.on
	u.sent = time.Now()
	l.open++
	body := fmt.Appendf(nil, `{"type":"identify","userId":%q,"traits":{"lamp":%t}}`, u.key, u.on)
	l.mu.Unlock()
	if err := l.nc.Publish("events."+u.key, body); err != nil {
		l.t.Error(err)
	}
}

func (l *load) received(m *nats.Msg) {
	now := time.Now()
	var i int
	if _, err := fmt.Sscanf(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], "u%d", &i); err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	u := &l.users[i]
	if u.sent.IsZero() {
		l.doubled++
		return
	}
	l.samples = append(l.samples, sample{i, u.sent, now.Sub(u.sent)})
	u.sent = time.Time{}
	u.events++
	if l.open--; l.open == 0 {
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

// seen is how many of a user's events are known to be applied.
func (l *load) seen(i int) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users[i].events
}

// settle waits until no event is in flight.
func (l *load) settle() {
	l.t.Helper()
	deadline := time.After(testutil.Timeout)
	for {
		l.mu.Lock()
		open, changed := l.open, l.changed
		l.mu.Unlock()
		if open == 0 {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			l.t.Fatalf("%d of %d users got no transition within %v", open, len(l.users), testutil.Timeout)
		}
	}
}

// warm sends an event for every user, so that all are active.
func (l *load) warm() {
	l.t.Helper()
	const batch = 2000
	for from := 0; from < len(l.users); from += batch {
		for i := from; i < min(from+batch, len(l.users)); i++ {
			l.send(i)
		}
		l.settle()
	}
}

// storm sends an event for each of some users at once.
func (l *load) storm(users []int) {
	for _, i := range users {
		l.send(i)
	}
}

// flow sends events of random users at the rate, until the function it
// returns is called.
func (l *load) flow() (stop func()) {
	var done atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		random := rand.New(rand.NewPCG(1, 2))
		beat := time.NewTicker(5 * time.Millisecond)
		defer beat.Stop()
		begun, sent := time.Now(), 0
		for !done.Load() {
			now := <-beat.C
			for ; float64(sent) < float64(*rate)*now.Sub(begun).Seconds(); sent++ {
				l.send(random.IntN(len(l.users)))
			}
		}
	})
	return func() {
		done.Store(true)
		running.Wait()
	}
}

// take returns the samples so far, and clears them.
func (l *load) take() []sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.samples
	l.samples = nil
	return s
}

// spread formats the samples' latency percentiles.
func spread(samples []sample) string {
	if len(samples) == 0 {
		return "no events"
	}
	took := make([]time.Duration, len(samples))
	for i, s := range samples {
		took[i] = s.took
	}
	slices.Sort(took)
	at := func(share float64) time.Duration {
		return took[min(len(took)-1, int(share*float64(len(took))))].Round(100 * time.Microsecond)
	}
	return fmt.Sprintf("%d events: median %v, p99 %v, longest %v", len(took), at(.5), at(.99), at(1))
}

// check fails if a transition was duplicated. settle has already shown that none is missing.
func (l *load) check() {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.doubled > 0 {
		l.t.Errorf("%d transitions came that nobody asked for", l.doubled)
	}
}

// others are the samples of users of all other partitions.
func (l *load) others(samples []sample, from, to time.Time, moved map[int]bool) []sample {
	rest := map[int]bool{}
	for p := range *partitions {
		rest[p] = !moved[p]
	}
	return l.between(samples, from, to, rest)
}

// between returns the samples of some partitions' users that were sent in a time range.
func (l *load) between(samples []sample, from, to time.Time, moved map[int]bool) []sample {
	var out []sample
	for _, s := range samples {
		if !s.sent.Before(from) && s.sent.Before(to) && moved[l.users[s.user].partition] {
			out = append(out, s)
		}
	}
	return out
}
