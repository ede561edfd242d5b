package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// pollEvery is the polling interval while a page is open. After a slow poll it grows to pollShare times
	// the poll's duration, up to pollEveryMax.
	pollEvery    = time.Second
	pollShare    = 5
	pollEveryMax = 10 * time.Second
	pollTimeout  = 10 * time.Second
	// listedMax bounds the audiences in a browser's list.
	listedMax = 5000
)

// monitor polls the installation, and broadcasts the results to all open pages.
type monitor struct {
	node   *node.Node
	log    *slog.Logger
	joined chan struct{} // signals a new watcher

	mu       sync.Mutex
	watchers map[*watcher]struct{}
	latest   map[string]message // the latest message of each event type, for new watchers
	stale    bool               // no page was open for a while, so the next poll sends everything

	// Only run uses the following fields.
	revision uint64
	swept    bus.Manifest                    // of the last change that was seen in its sweep
	curvesAt int64                           // time of the newest point of the curves last sent
	listed   map[membership.AudienceKey]bool // nil before the first list
	sizes    map[membership.AudienceKey]size // as last sent
}

// message is the text of one server-sent event.
type message []byte

// initialEvents returns the order in which a new watcher gets the latest messages.
func initialEvents() []string { return []string{"figures", "audiences", "sizes", "curves"} }

// listEntry is one audience in a browser's list.
type listEntry struct {
	Key     membership.AudienceKey `json:"key"`
	Name    string                 `json:"name"`
	About   string                 `json:"about"` // its description, or else its rule in words
	Status  string                 `json:"status"`
	Version uint64                 `json:"version"`
	Events  []string               `json:"events,omitempty"` // the events that its rule names, each prefixed with its type
	// Measured is set if it has a holdout or a goal.
	Measured bool `json:"measured,omitempty"`
	// Scope names its entity. It is empty for an audience of users.
	Scope string `json:"scope,omitempty"`
	// Schedule has its dates. The list is not sent again when they pass.
	Schedule *schedule.Status `json:"schedule,omitempty"`
}

// foundMax bounds the results of a search.
const foundMax = 200

// searchResponse is the audiences that a search found, with their sizes.
type searchResponse struct {
	audienceList
	Sizes map[membership.AudienceKey]size `json:"sizes"`
}

// find serves GET /console/audiences?find=TEXT&by=ORDER. It returns the first audiences whose name or key
// contains the text, ordered by size, moves or name. The server must search, because a browser's list is
// bounded.
func (mon *monitor) find(r *http.Request) (any, error) {
	newest, err := mon.node.Conn().Definitions().Newest(r.Context())
	if err != nil {
		return nil, err
	}
	definitions, err := mon.node.Definitions(r.Context(), newest)
	if err != nil {
		return nil, err
	}
	now, err := mon.node.RecordedCounts(r.Context())
	if err != nil {
		return nil, err
	}
	text := strings.ToLower(r.URL.Query().Get("find"))
	matching := slices.DeleteFunc(slices.Clone(definitions), func(d audience.Versioned) bool {
		return !strings.Contains(strings.ToLower(d.Name), text) && !strings.Contains(string(d.Audience), text)
	})
	moved, _ := mon.node.Trend().Recent(time.Now(), now)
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
	out := searchResponse{audienceList{len(matching), list(matching, definitions, first, foundMax)}, make(map[membership.AudienceKey]size)}
	for i := range out.Listed {
		out.Sizes[out.Listed[i].Key] = sizeOf(out.Listed[i].Key, now.Audiences, moved)
	}
	return out, nil
}

type counts = map[membership.AudienceKey]actors.AudienceCounts

type audienceList struct {
	All    int         `json:"all"` // including those that are not listed
	Listed []listEntry `json:"listed"`
}

// size is an audience's members, recent entries and recent exits.
type size [3]uint64

func newMonitor(n *node.Node, log *slog.Logger) *monitor {
	return &monitor{
		node: n, log: log, joined: make(chan struct{}, 1), watchers: make(map[*watcher]struct{}),
		latest: make(map[string]message),
	}
}

// run polls while a page is open, until ctx ends.
func (mon *monitor) run(ctx context.Context) {
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		case <-mon.joined:
		}
		if mon.watched() {
			next.Reset(max(pollEvery, min(pollEveryMax, pollShare*mon.poll(ctx))))
		}
	}
}

func (mon *monitor) watched() bool {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	return len(mon.watchers) > 0
}

// poll queries the counts and the cluster's status, and broadcasts the changes. It returns the duration of
// the queries.
func (mon *monitor) poll(ctx context.Context) (took time.Duration) {
	mon.mu.Lock()
	if mon.stale {
		mon.stale = false
		mon.sizes = nil
		mon.curvesAt = 0
	}
	mon.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	now := time.Now()
	found, err := mon.node.RecordedCounts(ctx)
	status, statusErr := mon.node.Cluster(ctx)
	took = time.Since(now)
	if err = cmp.Or(err, statusErr); err != nil {
		if ctx.Err() == nil {
			mon.broadcast("trouble", map[string]any{"at": now.UnixMilli(), "text": unavailableText(err)})
		}
		return took
	}
	moved, span := mon.node.Trend().Recent(now, found)
	figures := figuresOf(status, now, span)
	if mon.isLoad(ctx, mon.node.Conn().Definitions(), status.Change) {
		figures.Change = nil
	}
	mon.broadcast("figures", figures)
	if revision := newestRevision(status); revision != mon.revision || mon.listed == nil {
		mon.broadcastList(ctx, revision, found.Audiences)
	}
	mon.broadcastSizes(found.Audiences, moved)
	mon.broadcastCurves()
	return took
}

// isLoad reports whether a running change is the load of a model. Those follow a schedule, and get no notice.
func (mon *monitor) isLoad(ctx context.Context, d *bus.Definitions, change *node.ChangeProgress) bool {
	if change == nil || change.Stage != actors.StageSweep {
		return false
	}
	if change.Revision != mon.swept.Revision {
		mon.swept, _ = d.ManifestAt(ctx, change.Revision) // a failure shows the notice
	}
	return mon.swept.LastEdit() != mon.swept.Revision
}

// newestRevision returns the highest revision that is active on any partition.
func newestRevision(s *node.ClusterStatus) uint64 {
	revision := uint64(0)
	for i := range s.Partitions {
		revision = max(revision, s.Partitions[i].Revision, s.Partitions[i].Stopped)
	}
	return revision
}

// broadcastList sends the list of audiences. Beyond listedMax, it keeps the largest.
func (mon *monitor) broadcastList(ctx context.Context, revision uint64, c counts) {
	definitions, err := mon.node.Definitions(ctx, revision)
	if err != nil {
		mon.log.Warn("the console cannot read the audiences", "revision", revision, "err", err)
		return
	}
	all := list(definitions, definitions, bySize(c), listedMax)
	mon.revision, mon.listed = revision, make(map[membership.AudienceKey]bool, len(all))
	for i := range all {
		mon.listed[all[i].Key] = true
	}
	mon.broadcast("audiences", audienceList{len(definitions), all})
}

// bySize puts the largest audiences first.
func bySize(c counts) func(a, b audience.Versioned) int {
	return func(a, b audience.Versioned) int { return cmp.Compare(c[b.Audience].Members, c[a.Audience].Members) }
}

// list converts some of the stored definitions to entries. If there are more than most, it keeps the first in the
// given order.
func list(definitions, stored []audience.Versioned, first func(a, b audience.Versioned) int, most int) []listEntry {
	if len(definitions) > most {
		definitions = slices.SortedStableFunc(slices.Values(definitions), first)[:most]
	}
	byKey := make(schedule.Definitions, len(stored))
	for _, d := range stored {
		byKey[d.Audience] = d.Definition
	}
	now := time.Now().UnixMilli()
	all := make([]listEntry, len(definitions))
	for i, d := range definitions {
		all[i] = listEntry{
			d.Audience, nameOf(d), cmp.Or(d.Description, summarizeRule(d.Definition)), admin.StatusWord(d.Status), d.Version,
			eventsOf(d.Definition), d.Measured(), d.Scope, schedule.Of(d.Definition, byKey, now),
		}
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

// broadcastSizes sends the sizes that have changed, and keeps all of them for new watchers.
func (mon *monitor) broadcastSizes(c counts, moved func(membership.AudienceKey) (entered, exited uint64)) {
	all, changed := make(map[membership.AudienceKey]size, len(mon.listed)), make(map[membership.AudienceKey]size)
	for key := range mon.listed {
		all[key] = sizeOf(key, c, moved)
		if before, told := mon.sizes[key]; !told || before != all[key] {
			changed[key] = all[key]
		}
	}
	mon.sizes = all
	if len(changed) > 0 {
		mon.broadcastDelta("sizes", all, changed)
	}
}

func sizeOf(key membership.AudienceKey, c counts, moved func(membership.AudienceKey) (entered, exited uint64)) size {
	entered, exited := moved(key)
	return size{uint64(max(0, c[key].Members)), entered, exited}
}

// broadcastCurves sends the size history, if it has a new point.
func (mon *monitor) broadcastCurves() {
	sizes := mon.node.Trend().Sizes("")
	if n := len(sizes.At); n > 0 && sizes.At[n-1] != mon.curvesAt {
		mon.curvesAt = sizes.At[n-1]
		mon.broadcast("curves", sizes)
	}
}

func (mon *monitor) broadcast(event string, body any) { mon.broadcastDelta(event, body, body) }

// broadcastDelta sends news to the current watchers, and keeps all for new ones.
func (mon *monitor) broadcastDelta(event string, all, news any) {
	kept, told := newMessage(event, all), newMessage(event, news)
	mon.mu.Lock()
	defer mon.mu.Unlock()
	mon.latest[event] = kept
	for w := range mon.watchers {
		w.enqueue(told)
	}
}

func newMessage(event string, body any) message {
	data, err := json.Marshal(body)
	if err != nil {
		panic("console: " + event + " cannot be written: " + err.Error()) // the body holds only plain values
	}
	return fmt.Appendf(nil, "event: %s\ndata: %s\n\n", event, data) // JSON has no line breaks
}

// figures summarize the installation for the console's status line.
type figures struct {
	At         int64         `json:"at"`     // Unix milliseconds
	Recent     int64         `json:"recent"` // the window of the entry and exit counts, in milliseconds
	People     int           `json:"people"` // with an event in the last 5 minutes
	Events     float64       `json:"events"` // per second
	Changes    float64       `json:"changes"`
	Waiting    uint64        `json:"waiting"` // events not read yet
	Latency    *node.Latency `json:"latency,omitempty"`
	Ready      bool          `json:"ready"`
	Nodes      int           `json:"nodes"`
	Silent     int           `json:"silent"`   // nodes that do not respond
	Partitions int           `json:"unserved"` // partitions that are not serving
	Alarms     uint64        `json:"alarms"`
	Rejected   uint64        `json:"rejected"`
	Seen       uint64        `json:"seen"` // events since the nodes started

	// PeopleSince is when the count of People last restarted, in Unix milliseconds, if that
	// was less than 5 minutes ago. A partition's new owner counts from 0.
	PeopleSince int64 `json:"peopleSince,omitempty"`

	Change *node.ChangeProgress `json:"change,omitempty"`
	// CompleteRevision is as in [node.ClusterStatus].
	CompleteRevision uint64 `json:"completeRevision,omitempty"`
	// LacksTiming is set while the installation's level refuses dates and hours.
	LacksTiming bool `json:"lacksTiming,omitempty"`
	// LacksModels is set while it refuses models.
	LacksModels bool `json:"lacksModels,omitempty"`
}

// peopleWindow is the period that a node's count of active users covers.
const peopleWindow = 5 * time.Minute

func figuresOf(s *node.ClusterStatus, now time.Time, recent time.Duration) figures {
	ignored := min(s.RejectedBy[membership.ReasonTraitIgnored], s.Total.Rejected) // a resent profile needs no attention
	f := figures{
		At: now.UnixMilli(), Recent: recent.Milliseconds(), People: s.Total.Present, Waiting: s.Total.Lag,
		Latency: s.Latency, Ready: s.Ready, Nodes: len(s.Members), Rejected: s.Total.Rejected - ignored, Seen: s.Total.Messages,
		Change: s.Change, CompleteRevision: s.CompleteRevision,
		LacksTiming: s.Level != 0 && !level.Level(s.Level).HasTiming(),
		LacksModels: s.Level != 0 && !level.Level(s.Level).HasModels(),
	}
	if h := s.LastHandOver; h != nil && now.Sub(time.UnixMilli(h.At)) < peopleWindow {
		f.PeopleSince = h.At
	}
	for i := range s.Members {
		f.Events += s.Members[i].Rates.Messages
		f.Changes += s.Members[i].Rates.Transitions
		if !s.Members[i].Answers {
			f.Silent++
		}
	}
	for i := range s.Partitions {
		if s.Partitions[i].State != "serving" {
			f.Partitions++
		}
	}
	for _, n := range s.Alarms {
		f.Alarms += n
	}
	return f
}
