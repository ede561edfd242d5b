package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/report/sizes"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// tracksMax bounds the audiences whose past is remembered; of more of them it is only
	// known who came and went lately.
	// curvesMax bounds those that are told at a time, and stored.
	tracksMax = sizes.AudiencesMax
	curvesMax = 100
	// recentMax is the time over which entries and exits are added up.
	recentMax = 5 * time.Minute
	// quietMin is for how long nobody has entered an audience that is told as quiet.
	quietMin = 24 * time.Hour
	// keepEvery is how often it is stored how things were, for nodes that start anew.
	keepEvery = time.Minute
)

// Curve is an audience over time: its size at each look, and who came and went since the
// one before.
type Curve struct {
	Size    []int    `json:"size"`
	Entered []uint64 `json:"entered"`
	Exited  []uint64 `json:"exited"`
	Timed   []uint64 `json:"timed"` // of those who exited: by time alone
}

func (c *Curve) clone() *Curve {
	return &Curve{slices.Clone(c.Size), slices.Clone(c.Entered), slices.Clone(c.Exited), slices.Clone(c.Timed)}
}

// Traffic is how many events came in, at each look since the one before.
type Traffic struct {
	looks
	Events []uint64 `json:"events"`
}

// Sizes are how large audiences were over the last hour, and what came in over the last
// day; of an installation that is younger, as far as there is something.
type Sizes struct {
	looks
	Audiences map[membership.AudienceKey]*Curve `json:"audiences"`
	Day       Traffic                           `json:"day"`
	// Quiet has the audiences, paused ones too, that people used to enter and nobody has
	// for a day, and when somebody last did, in Unix milliseconds: the latest curvesMax.
	Quiet map[membership.AudienceKey]int64 `json:"quiet,omitempty"`
}

// Trend remembers how large audiences were. It is safe for concurrent use.
type Trend struct {
	mu   sync.Mutex
	past Sizes
	last AllCounts // at the last look: see [Node.RecordedCounts]
	seen uint64    // likewise, of events
	came entries   // of each audience that is followed
	many [2]tally  // of more audiences than tracksMax: the last two, recentMax apart
}

// tally is how all audiences were at an instant.
type tally struct {
	at time.Time
	of *AllCounts // nil: there was none
}

// entries tells when somebody last entered each audience, in Unix milliseconds. One that
// nobody is known to have entered is not in it.
type entries map[membership.AudienceKey]int64

func newTrend() *Trend {
	return &Trend{past: Sizes{Audiences: make(map[membership.AudienceKey]*Curve)}, came: make(entries)}
}

// take remembers a look.
func (t *Trend) take(now time.Time, c *AllCounts, seen uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.past
	if !now.Before(p.Day.due()) {
		p.Day.Events = fold(p.Day.Events, p.Day.take(now, dayStep), sum)
		p.Day.Events = append(p.Day.Events, rise(t.seen, seen, t.seen > 0))
		t.seen = seen
	}
	how := p.take(now, hourStep)
	if len(c.Audiences) > tracksMax {
		clear(p.Audiences)
		clear(t.came)
		t.last = AllCounts{}
		if last := t.many[1]; last.of == nil || now.Sub(last.at) >= recentMax {
			t.many = [2]tally{last, {now, c}}
		}
		return
	}
	t.many = [2]tally{}
	maps.DeleteFunc(p.Audiences, func(key membership.AudienceKey, _ *Curve) bool { _, is := c.Audiences[key]; return !is })
	maps.DeleteFunc(t.came, func(key membership.AudienceKey, _ int64) bool { _, is := c.Audiences[key]; return !is })
	for key, counted := range c.Audiences {
		curve := p.Audiences[key]
		if curve == nil {
			before := len(p.At) - 1
			curve = &Curve{make([]int, before), make([]uint64, before), make([]uint64, before), make([]uint64, before)}
			p.Audiences[key] = curve
		} else {
			curve.Size = fold(curve.Size, how, func(_, later int) int { return later })
			curve.Entered, curve.Exited, curve.Timed = fold(curve.Entered, how, sum), fold(curve.Exited, how, sum), fold(curve.Timed, how, sum)
		}
		last, known := t.before(key)
		curve.Size = append(curve.Size, counted.Members)
		curve.Entered = append(curve.Entered, rise(last.Entered, counted.Entered, known))
		curve.Exited = append(curve.Exited, rise(last.Exited, counted.Exited, known))
		curve.Timed = append(curve.Timed, rise(last.Timed, counted.Timed, known))
		if _, ever := t.came[key]; counted.Entered > last.Entered && (known || !ever) {
			t.came[key] = now.UnixMilli() // at the latest
		}
	}
	t.last = *c
}

// before returns an audience's counts at the last look, and whether there was one. An audience
// that was created since then started from zero.
func (t *Trend) before(key membership.AudienceKey) (c actors.AudienceCounts, known bool) {
	return t.last.Audiences[key], t.last.Audiences != nil
}

func sum(a, b uint64) uint64 { return a + b }

// rise is what a counter has counted. One that fell lacks a node that has gone, or began
// anew; nobody knows what it counted then.
func rise(from, to uint64, known bool) uint64 {
	if !known || to < from {
		return 0
	}
	return to - from
}

// due tells when the next look is wanted.
func (t *Trend) due() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.past.due()
}

// Recent tells how many came into an audience and left it over the last minutes, given
// how many there are now, and how many minutes that are.
func (t *Trend) Recent(now time.Time, c *AllCounts) (moved func(membership.AudienceKey) (entered, exited uint64), span time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(c.Audiences) > tracksMax {
		return t.movedOfMany(now, c)
	}
	from := slices.IndexFunc(t.past.At, func(at int64) bool { return now.Sub(time.UnixMilli(at)) <= recentMax })
	if from < 0 {
		return func(membership.AudienceKey) (entered, exited uint64) { return 0, 0 }, 0
	}
	type moves struct{ entered, exited uint64 }
	all := make(map[membership.AudienceKey]moves, len(t.past.Audiences))
	for key, counted := range c.Audiences {
		last, known := t.before(key)
		m := moves{rise(last.Entered, counted.Entered, known), rise(last.Exited, counted.Exited, known)}
		for i, curve := from+1, t.past.Audiences[key]; curve != nil && i < len(curve.Size); i++ {
			m.entered, m.exited = m.entered+curve.Entered[i], m.exited+curve.Exited[i]
		}
		all[key] = m
	}
	return func(key membership.AudienceKey) (entered, exited uint64) { return all[key].entered, all[key].exited }, now.Sub(time.UnixMilli(t.past.At[from]))
}

// movedOfMany is Recent of more audiences than tracksMax, over 5 to 10 minutes.
func (t *Trend) movedOfMany(now time.Time, c *AllCounts) (moved func(membership.AudienceKey) (entered, exited uint64), span time.Duration) {
	from := t.many[0]
	if from.of == nil {
		from = t.many[1]
	}
	if from.of == nil {
		return func(membership.AudienceKey) (entered, exited uint64) { return 0, 0 }, 0
	}
	return func(key membership.AudienceKey) (entered, exited uint64) {
		before := from.of.Audiences[key] // zero for a new audience
		return rise(before.Entered, c.Audiences[key].Entered, true), rise(before.Exited, c.Audiences[key].Exited, true)
	}, now.Sub(from.at)
}

// Sizes returns what is remembered, of one audience, or of the largest if that is empty.
// It shares no memory with the trend.
func (t *Trend) Sizes(of membership.AudienceKey) *Sizes {
	t.mu.Lock()
	defer t.mu.Unlock()
	keys := slices.Collect(maps.Keys(t.past.Audiences))
	if of != "" {
		keys = slices.DeleteFunc(keys, func(key membership.AudienceKey) bool { return key != of })
	}
	size := func(key membership.AudienceKey) int { return t.last.Audiences[key].Members }
	slices.SortFunc(keys, func(a, b membership.AudienceKey) int { return cmp.Or(cmp.Compare(size(b), size(a)), cmp.Compare(a, b)) })
	out := &Sizes{
		looks: t.past.clone(), Audiences: make(map[membership.AudienceKey]*Curve),
		Day: Traffic{t.past.Day.clone(), slices.Clone(t.past.Day.Events)},
	}
	for _, key := range keys[:min(len(keys), curvesMax)] {
		out.Audiences[key] = t.past.Audiences[key].clone()
	}
	out.Quiet = t.quiet(keys)
	return out
}

// quiet returns, of some audiences, those that nobody has entered for long.
func (t *Trend) quiet(of []membership.AudienceKey) entries {
	found := make(entries)
	for _, key := range of {
		at, ever := t.came[key]
		if ever && t.past.At[len(t.past.At)-1]-at >= quietMin.Milliseconds() {
			found[key] = at
		}
	}
	latest := slices.SortedFunc(maps.Keys(found), func(a, b membership.AudienceKey) int { return cmp.Compare(found[b], found[a]) })
	for _, key := range latest[min(len(latest), curvesMax):] {
		delete(found, key)
	}
	return found
}

// kept is what is stored of a trend: less than a message holds, also of tracksMax audiences
// with long keys.
type kept struct {
	*Sizes
	Came entries `json:"came"`
}

func (t *Trend) keep() ([]byte, error) {
	past := t.Sizes("")
	t.mu.Lock()
	defer t.mu.Unlock()
	return json.Marshal(kept{past, t.came})
}

// restore begins with what was stored, unless that does not fit together.
func (t *Trend) restore(data []byte) {
	past, came := newTrend().past, make(entries)
	if json.Unmarshal(data, &kept{&past, came}) != nil || len(past.Day.At) != len(past.Day.Events) {
		return
	}
	for _, c := range past.Audiences {
		if c == nil || len(c.Size) != len(past.At) || len(c.Entered) != len(past.At) || len(c.Exited) != len(past.At) {
			return
		}
		if len(c.Timed) != len(past.At) { // stored by a build that did not tell them apart
			c.Timed = make([]uint64, len(past.At))
		}
	}
	past.resume()
	past.Day.resume()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.past, t.came = past, came
}

// sizesRequest asks, on usher.sizes, how large an audience was lately, or the largest.
type sizesRequest struct {
	Audience membership.AudienceKey `json:"audience,omitempty"`
}

// AudienceSizes returns how large an audience was lately; empty stands for the largest.
func AudienceSizes(ctx context.Context, nc *nats.Conn, key membership.AudienceKey) (*Sizes, error) {
	return ask[Sizes](ctx, nc, subject.RequestSizes, sizesRequest{key}, lookPatience())
}

func (s *services) sizes(_ context.Context, body []byte) (any, error) {
	var r sizesRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}, or {}", errRequest)
	}
	return s.node.trend.Sizes(r.Audience), nil
}

// follow looks at the audiences until ctx ends, and has one node store how they were.
func (n *Node) follow(ctx context.Context) {
	var recording sync.WaitGroup
	defer recording.Wait()
	recording.Go(func() { n.recordSizes(ctx) })
	definitions := n.conn.Definitions()
	if data, err := definitions.Sizes(ctx); err == nil && data != nil {
		n.trend.restore(data)
	}
	next, kept := time.NewTimer(0), time.Now()
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		counts, err := n.RecordedCounts(ctx)
		status, statusErr := n.services.nodesStatus(ctx)
		if err == nil && statusErr == nil {
			n.trend.take(time.Now(), counts, status.Total.Messages)
		}
		if n.owns(0) && time.Since(kept) > keepEvery {
			kept = time.Now()
			if data, err := n.trend.keep(); err == nil {
				err = definitions.KeepSizes(ctx, data)
				if err != nil && ctx.Err() == nil {
					n.log.Warn("could not store audience sizes", "err", err)
				}
			}
		}
		next.Reset(max(stepMin, time.Until(n.trend.due())))
	}
}

// Trend is what the node remembers of the audiences' sizes.
func (n *Node) Trend() *Trend { return n.trend }
