package console

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// pollEvery is the polling interval while a page is open. After a slow poll it grows to pollShare times
	// the poll's duration, up to pollEveryMax.
	lookEvery = time.Second
	lookShare = 5
	lookRare  = 10 * time.Second
	lookMax   = 10 * time.Second
	// listedMax bounds the audiences in a browser's list.
	listedMax = 5000
)

// monitor polls the installation, and broadcasts the results to all open pages.
type pulse struct {
	node *node.Node
	log  *slog.Logger
	came chan struct{} // signals a new watcher

	mu       sync.Mutex
	watchers map[*watcher]struct{}
	told     map[string]message // the latest message of each event type, for new watchers
	anew     bool               // no page was open for a while, so the next poll sends everything

	// Only run uses the following fields.
	revision uint64
	curved   int64                           // time of the newest point of the curves last sent
	listed   map[membership.AudienceKey]bool // nil before the first list
	sizes    map[membership.AudienceKey]size // as last sent
}

// message is one server-sent event.
type message struct {
	event string
	data  []byte
}

// initialEvents returns the order in which a new watcher gets the latest messages.
func beginning() []string { return []string{"figures", "audiences", "sizes", "curves"} }

// listEntry is one audience in a browser's list.
type listed struct {
	Key     membership.AudienceKey `json:"key"`
	Name    string                 `json:"name"`
	About   string                 `json:"about"` // its description, or else its rule in words
	Status  string                 `json:"status"`
	Version uint64                 `json:"version"`
	Events  []string               `json:"events,omitempty"` // the events that its rule names, each prefixed with its type
	// Measured is set if it has a holdout or a goal.
	Measured bool `json:"measured,omitempty"`
}

// foundMax bounds the results of a search.
const foundMax = 200

// searchResponse is the audiences that a search found, with their sizes.
type found struct {
	audiences
	Sizes map[membership.AudienceKey]size `json:"sizes"`
}

// find serves GET /console/audiences?find=TEXT&by=ORDER. It returns the first audiences whose name or key
// contains the text, ordered by size, moves or name. The server must search, because a browser's list is
// bounded.
func (p *pulse) find(r *http.Request) (any, error) {
	newest, err := p.node.Conn().Definitions().Newest(r.Context())
	if err != nil {
		return nil, err
	}
	definitions, err := p.node.Definitions(r.Context(), newest)
	if err != nil {
		return nil, err
	}
	now, err := p.node.RecordedCounts(r.Context())
	if err != nil {
		return nil, err
	}
	text := strings.ToLower(r.URL.Query().Get("find"))
	definitions = slices.DeleteFunc(slices.Clone(definitions), func(d audience.Versioned) bool {
		return !strings.Contains(strings.ToLower(d.Name), text) && !strings.Contains(string(d.Audience), text)
	})
	moved, _ := p.node.Trend().Recent(time.Now(), now)
	first := bySize(now.Audiences)
	switch r.URL.Query().Get("by") {
	case "moves":
		first = func(a, b audience.Versioned) int {
			inA, outA := moved(a.Audience)
			inB, outB := moved(b.Audience)
			return cmp.Compare(inB+outB, inA+outA)
		}
	case "name":
		first = func(a, b audience.Versioned) int { return cmp.Compare(nameOf(a), nameOf(b)) }
	}
	out := found{audiences{len(definitions), list(definitions, first, foundMax)}, make(map[membership.AudienceKey]size)}
	for i := range out.Listed {
		out.Sizes[out.Listed[i].Key] = sizeOf(out.Listed[i].Key, now.Audiences, moved)
	}
	return out, nil
}

type counts = map[membership.AudienceKey]actors.AudienceCounts

type audiences struct {
	All    int      `json:"all"` // including those that are not listed
	Listed []listed `json:"listed"`
}

// size is an audience's members, recent entries and recent exits.
type size [3]uint64

func newPulse(n *node.Node, log *slog.Logger) *pulse {
	return &pulse{
		node: n, log: log, came: make(chan struct{}, 1), watchers: make(map[*watcher]struct{}),
		told: make(map[string]message),
	}
}

// run polls while a page is open, until ctx ends.
func (p *pulse) run(ctx context.Context) {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		case <-p.came:
		}
		if p.watched() {
			next.Reset(max(lookEvery, min(lookRare, lookShare*p.look(ctx))))
		}
	}
}

func (p *pulse) watched() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.watchers) > 0
}

// poll queries the counts and the cluster's status, and broadcasts the changes. It returns the duration of
// the queries.
func (p *pulse) look(ctx context.Context) (took time.Duration) {
	p.mu.Lock()
	if p.anew {
		p.anew, p.sizes, p.curved = false, nil, 0
	}
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	now := time.Now()
	found, err := p.node.RecordedCounts(ctx)
	status, statusErr := p.node.Cluster(ctx)
	took = time.Since(now)
	if err = cmp.Or(err, statusErr); err != nil {
		if ctx.Err() == nil {
			p.tell("trouble", map[string]any{"at": now.UnixMilli(), "text": err.Error()})
		}
		return took
	}
	moved, span := p.node.Trend().Recent(now, found)
	p.tell("figures", figuresOf(status, now, span))
	if revision := newest(status); revision != p.revision || p.listed == nil {
		p.list(ctx, revision, found.Audiences)
	}
	p.tellSizes(found.Audiences, moved)
	p.tellCurves()
	return took
}

// newestRevision returns the highest revision that is active on any partition.
func newest(s *node.ClusterStatus) uint64 {
	revision := uint64(0)
	for i := range s.Partitions {
		revision = max(revision, s.Partitions[i].Revision)
	}
	return revision
}

// broadcastList sends the list of audiences. Beyond listedMax, it keeps the largest.
func (p *pulse) list(ctx context.Context, revision uint64, c counts) {
	definitions, err := p.node.Definitions(ctx, revision)
	if err != nil {
		p.log.Warn("the console cannot read the audiences", "revision", revision, "err", err)
		return
	}
	all := list(definitions, bySize(c), listedMax)
	p.revision, p.listed = revision, make(map[membership.AudienceKey]bool, len(all))
	for i := range all {
		p.listed[all[i].Key] = true
	}
	p.tell("audiences", audiences{len(definitions), all})
}

// bySize puts the largest audiences first.
func bySize(c counts) func(a, b audience.Versioned) int {
	return func(a, b audience.Versioned) int { return cmp.Compare(c[b.Audience].Members, c[a.Audience].Members) }
}

// list converts definitions to entries. If there are more than most, it keeps the first in the given order.
func list(definitions []audience.Versioned, first func(a, b audience.Versioned) int, most int) []listed {
	if len(definitions) > most {
		definitions = slices.SortedStableFunc(slices.Values(definitions), first)[:most]
	}
	all := make([]listed, len(definitions))
	for i, d := range definitions {
		all[i] = listed{d.Audience, nameOf(d), cmp.Or(d.Description, inShort(d.Definition)), statusWord(d.Status), d.Version, eventsOf(d.Definition), d.Measured()}
	}
	return all
}

func nameOf(d audience.Versioned) string { return cmp.Or(d.Name, string(d.Audience)) }

// eventsOf lists the events that a rule names, such as "page Pricing".
func eventsOf(d *audience.Definition) []string {
	var all []string
	audience.Walk(d.When, func(c audience.Condition) {
		for _, m := range c.Events() {
			for _, name := range m.Names {
				all = append(all, audience.CallTypes()[m.Call]+" "+name)
			}
		}
	})
	slices.Sort(all)
	return slices.Compact(all)
}

func statusWord(s audience.Status) string { return [...]string{"active", "paused", "shadow"}[s] }

// broadcastSizes sends the sizes that have changed, and keeps all of them for new watchers.
func (p *pulse) tellSizes(c counts, moved func(membership.AudienceKey) (entered, exited uint64)) {
	all, changed := make(map[membership.AudienceKey]size, len(p.listed)), make(map[membership.AudienceKey]size)
	for key := range p.listed {
		all[key] = sizeOf(key, c, moved)
		if before, told := p.sizes[key]; !told || before != all[key] {
			changed[key] = all[key]
		}
	}
	p.sizes = all
	if len(changed) > 0 {
		p.tellPart("sizes", all, changed)
	}
}

func sizeOf(key membership.AudienceKey, c counts, moved func(membership.AudienceKey) (entered, exited uint64)) size {
	entered, exited := moved(key)
	return size{uint64(max(0, c[key].Members)), entered, exited}
}

// broadcastCurves sends the size history, if it has a new point.
func (p *pulse) tellCurves() {
	sizes := p.node.Trend().Sizes("")
	if n := len(sizes.At); n > 0 && sizes.At[n-1] != p.curved {
		p.curved = sizes.At[n-1]
		p.tell("curves", sizes)
	}
}

func (p *pulse) tell(event string, body any) { p.tellPart(event, body, body) }

// broadcastDelta sends news to the current watchers, and keeps all for new ones.
func (p *pulse) tellPart(event string, all, news any) {
	kept, told := written(event, all), written(event, news)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.told[event] = kept
	for w := range p.watchers {
		w.hear(told)
	}
}

func written(event string, body any) message {
	data, err := json.Marshal(body)
	if err != nil {
		panic("console: " + event + " cannot be written: " + err.Error()) // the body holds only plain values
	}
	return message{event, data}
}
