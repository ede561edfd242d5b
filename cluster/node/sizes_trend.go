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
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/report/sizes"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// tracksMax bounds the audiences with a size history. Beyond it, only recent entries and exits are known.
	// curvesMax bounds the curves in one response, and in the stored trend.
	tracksMax = sizes.AudiencesMax
	curvesMax = 100
	// recentMax is the window of [Trend.Recent].
	recentMax = 5 * time.Minute
	// quietMin is the time without an entry after which an audience is reported as quiet.
	quietMin = 24 * time.Hour
	// saveEvery is how often the trend is stored for nodes that start later.
	saveEvery = time.Minute
)

// Curve is an audience's time series: its size at each sample, and the entries and exits since the previous
// one.
type Curve struct {
	Size    []int    `json:"size"`
	Entered []uint64 `json:"entered"`
	Exited  []uint64 `json:"exited"`
	Timed   []uint64 `json:"timed"` // the exits that a deadline caused
}

func (c *Curve) clone() *Curve {
	return &Curve{slices.Clone(c.Size), slices.Clone(c.Entered), slices.Clone(c.Exited), slices.Clone(c.Timed)}
}

// Traffic is the number of incoming events since the previous sample, at each sample.
type Traffic struct {
	sampleTimes
	Events []uint64 `json:"events"`
}

// Sizes has the audiences' sizes over the last hour and the traffic over the last day, or less for a younger
// installation.
type Sizes struct {
	sampleTimes
	Audiences map[membership.AudienceKey]*Curve `json:"audiences"`
	Day       Traffic                           `json:"day"`
	// Quiet has the audiences, including paused ones, whose last entry is at least a day old, with the time
	// of that entry in Unix milliseconds. It is limited to the latest curvesMax.
	Quiet map[membership.AudienceKey]int64 `json:"quiet,omitempty"`
}

// Trend keeps the recent history of audience sizes. It is safe for concurrent use.
type Trend struct {
	mu        sync.Mutex
	history   Sizes
	last      AllCounts       // at the last sample: see [Node.RecordedCounts]
	events    uint64          // the event count at the last sample of the traffic
	lastEntry lastEntries     // for each tracked audience
	many      [2]countsSample // with more than tracksMax audiences: the last two samples, recentMax apart
}

// countsSample is the counts of all audiences at one time.
type countsSample struct {
	at     time.Time
	counts *AllCounts // nil if there is no sample
}

// lastEntries has the time of each audience's last known entry, in Unix milliseconds.
type lastEntries map[membership.AudienceKey]int64

func newTrend() *Trend {
	return &Trend{history: Sizes{Audiences: make(map[membership.AudienceKey]*Curve)}, lastEntry: make(lastEntries)}
}

// add records a sample.
func (t *Trend) add(now time.Time, c *AllCounts, seen uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.history
	if !now.Before(p.Day.due()) {
		p.Day.Events = compact(p.Day.Events, p.Day.add(now, dayStep), sum)
		p.Day.Events = append(p.Day.Events, increase(t.events, seen, t.events > 0))
		t.events = seen
	}
	how := p.add(now, hourStep)
	if len(c.Audiences) > tracksMax {
		clear(p.Audiences)
		clear(t.lastEntry)
		t.last = AllCounts{}
		if last := t.many[1]; last.counts == nil || now.Sub(last.at) >= recentMax {
			t.many = [2]countsSample{last, {now, c}}
		}
		return
	}
	t.many = [2]countsSample{}
	maps.DeleteFunc(p.Audiences, func(key membership.AudienceKey, _ *Curve) bool { _, is := c.Audiences[key]; return !is })
	maps.DeleteFunc(t.lastEntry, func(key membership.AudienceKey, _ int64) bool { _, is := c.Audiences[key]; return !is })
	for key, counted := range c.Audiences {
		curve := p.Audiences[key]
		if curve == nil {
			before := len(p.At) - 1
			curve = &Curve{make([]int, before), make([]uint64, before), make([]uint64, before), make([]uint64, before)}
			p.Audiences[key] = curve
		} else {
			curve.Size = compact(curve.Size, how, func(_, later int) int { return later })
			curve.Entered = compact(curve.Entered, how, sum)
			curve.Exited = compact(curve.Exited, how, sum)
			curve.Timed = compact(curve.Timed, how, sum)
		}
		last, known := t.before(key)
		curve.Size = append(curve.Size, counted.Members)
		curve.Entered = append(curve.Entered, increase(last.Entered, counted.Entered, known))
		curve.Exited = append(curve.Exited, increase(last.Exited, counted.Exited, known))
		curve.Timed = append(curve.Timed, increase(last.Timed, counted.Timed, known))
		if _, ever := t.lastEntry[key]; counted.Entered > last.Entered && (known || !ever) {
			t.lastEntry[key] = now.UnixMilli() // an upper bound
		}
	}
	t.last = *c
}

// before returns an audience's counts at the last sample, and whether there was one. An audience that was
// created since then started from zero.
func (t *Trend) before(key membership.AudienceKey) (c actors.AudienceCounts, known bool) {
	return t.last.Audiences[key], t.last.Audiences != nil
}

func sum(a, b uint64) uint64 { return a + b }

// increase returns a counter's increase. It is 0 for a counter that fell, because a node left or restarted
// and the true increase is unknown.
func increase(from, to uint64, known bool) uint64 {
	if !known || to < from {
		return 0
	}
	return to - from
}

// due returns the time of the next sample.
func (t *Trend) due() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.history.due()
}

// Recent returns each audience's entries and exits over the last minutes, up to the current counts c, and the
// length of that period.
func (t *Trend) Recent(now time.Time, c *AllCounts) (moved func(membership.AudienceKey) (entered, exited uint64), span time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(c.Audiences) > tracksMax {
		return t.movedOfMany(now, c)
	}
	from := slices.IndexFunc(t.history.At, func(at int64) bool { return now.Sub(time.UnixMilli(at)) <= recentMax })
	if from < 0 {
		return func(membership.AudienceKey) (entered, exited uint64) { return 0, 0 }, 0
	}
	type moves struct{ entered, exited uint64 }
	all := make(map[membership.AudienceKey]moves, len(t.history.Audiences))
	for key, counted := range c.Audiences {
		last, known := t.before(key)
		m := moves{increase(last.Entered, counted.Entered, known), increase(last.Exited, counted.Exited, known)}
		for i, curve := from+1, t.history.Audiences[key]; curve != nil && i < len(curve.Size); i++ {
			m.entered, m.exited = m.entered+curve.Entered[i], m.exited+curve.Exited[i]
		}
		all[key] = m
	}
	return func(key membership.AudienceKey) (entered, exited uint64) { return all[key].entered, all[key].exited }, now.Sub(time.UnixMilli(t.history.At[from]))
}

// movedOfMany is Recent for more than tracksMax audiences, over 5 to 10 minutes.
func (t *Trend) movedOfMany(now time.Time, c *AllCounts) (moved func(membership.AudienceKey) (entered, exited uint64), span time.Duration) {
	from := t.many[0]
	if from.counts == nil {
		from = t.many[1]
	}
	if from.counts == nil {
		return func(membership.AudienceKey) (entered, exited uint64) { return 0, 0 }, 0
	}
	return func(key membership.AudienceKey) (entered, exited uint64) {
		before := from.counts.Audiences[key] // zero for a new audience
		return increase(before.Entered, c.Audiences[key].Entered, true), increase(before.Exited, c.Audiences[key].Exited, true)
	}, now.Sub(from.at)
}

// Sizes returns the history of one audience, or of the largest ones if of is empty. The result shares no
// memory with the trend.
func (t *Trend) Sizes(of membership.AudienceKey) *Sizes {
	t.mu.Lock()
	defer t.mu.Unlock()
	keys := slices.Collect(maps.Keys(t.history.Audiences))
	if of != "" {
		keys = slices.DeleteFunc(keys, func(key membership.AudienceKey) bool { return key != of })
	}
	size := func(key membership.AudienceKey) int { return t.last.Audiences[key].Members }
	slices.SortFunc(keys, func(a, b membership.AudienceKey) int { return cmp.Or(cmp.Compare(size(b), size(a)), cmp.Compare(a, b)) })
	out := &Sizes{
		sampleTimes: t.history.clone(), Audiences: make(map[membership.AudienceKey]*Curve),
		Day: Traffic{t.history.Day.clone(), slices.Clone(t.history.Day.Events)},
	}
	for _, key := range keys[:min(len(keys), curvesMax)] {
		out.Audiences[key] = t.history.Audiences[key].clone()
	}
	out.Quiet = t.quiet(keys)
	return out
}

// quiet returns those of the given audiences that have had no entry for quietMin.
func (t *Trend) quiet(of []membership.AudienceKey) lastEntries {
	found := make(lastEntries)
	for _, key := range of {
		at, ever := t.lastEntry[key]
		if ever && t.history.At[len(t.history.At)-1]-at >= quietMin.Milliseconds() {
			found[key] = at
		}
	}
	latest := slices.SortedFunc(maps.Keys(found), func(a, b membership.AudienceKey) int { return cmp.Compare(found[b], found[a]) })
	for _, key := range latest[min(len(latest), curvesMax):] {
		delete(found, key)
	}
	return found
}

// storedTrend is the stored form of a trend. It fits in one message, even with tracksMax audiences with long
// keys.
type storedTrend struct {
	*Sizes
	Came lastEntries `json:"came"`
}

func (t *Trend) encode() ([]byte, error) {
	past := t.Sizes("")
	t.mu.Lock()
	defer t.mu.Unlock()
	return json.Marshal(storedTrend{past, t.lastEntry})
}

// restore loads a stored trend. It ignores inconsistent data.
func (t *Trend) restore(data []byte) {
	past, lastEntry := newTrend().history, make(lastEntries)
	if json.Unmarshal(data, &storedTrend{&past, lastEntry}) != nil || len(past.Day.At) != len(past.Day.Events) {
		return
	}
	for _, c := range past.Audiences {
		if c == nil || len(c.Size) != len(past.At) || len(c.Entered) != len(past.At) || len(c.Exited) != len(past.At) {
			return
		}
		if len(c.Timed) != len(past.At) { // stored by a build that did not count timed exits
			c.Timed = make([]uint64, len(past.At))
		}
	}
	past.resume()
	past.Day.resume()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.history, t.lastEntry = past, lastEntry
}

// sizesRequest is the request on usher.sizes, for one audience or the largest ones.
type sizesRequest struct {
	Audience membership.AudienceKey `json:"audience,omitempty"`
}

// AudienceSizes returns an audience's recent sizes, or those of the largest audiences if key is empty.
func AudienceSizes(ctx context.Context, nc *nats.Conn, key membership.AudienceKey) (*Sizes, error) {
	return ask[Sizes](ctx, nc, subject.RequestSizes, sizesRequest{key}, quickTimeouts())
}

func (s *services) sizes(_ context.Context, body []byte) (any, error) {
	var r sizesRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"audience\": ...}, or {}", errRequest)
	}
	return s.node.trend.Sizes(r.Audience), nil
}

// sampleSizes samples the audiences' sizes until ctx ends. The owner of partition 0 stores the trend.
func (n *Node) sampleSizes(ctx context.Context) {
	var recording sync.WaitGroup
	defer recording.Wait()
	recording.Go(func() { n.recordSizes(ctx) })
	definitions := n.conn.Definitions()
	if data, err := definitions.Sizes(ctx); err == nil && data != nil {
		n.trend.restore(data)
	}
	saved := time.Now()
	for ctx.Err() == nil {
		counts, err := n.RecordedCounts(ctx)
		status, statusErr := n.services.nodesStatus(ctx)
		if err == nil && statusErr == nil {
			n.trend.add(time.Now(), counts, status.Total.Messages)
		}
		if n.owns(0) && time.Since(saved) > saveEvery {
			saved = time.Now()
			if data, err := n.trend.encode(); err == nil {
				err = definitions.KeepSizes(ctx, data)
				if err != nil && ctx.Err() == nil {
					n.log.Warn("could not store audience sizes", "err", err)
				}
			}
		}
		_ = retry.Sleep(ctx, max(stepMin, time.Until(n.trend.due()))) // the loop checks ctx
	}
}

// Trend returns the node's history of audience sizes.
func (n *Node) Trend() *Trend { return n.trend }
