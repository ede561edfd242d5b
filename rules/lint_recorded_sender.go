package rules

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/repeats"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Work is counted in events, and filtersPerWork filters count as one. Beyond sampleFrom, one run of sampleRun in
// sampleEvery is read. A run keeps an order near its repeat.
const sampleFrom, sampleRun, sampleEvery, filtersPerWork = 100_000, 4096, 16, 32

// Bounds of a [senderReading].
const (
	devicesMax, ordersMax = 20_000, 20_000
	unsignedMax           = 8  // events of a device
	unsignedFiltersMax    = 32 // filters of such an event
)

// resendMillis is the time within which an identical order is taken for a repeat.
const resendMillis = 60_000

// senderReading infers faults of the senders that make a right condition give wrong members. Its findings are notes.
type senderReading struct {
	filters   []*senderFilter
	linkCalls bool
	work      int
	clients   clientTable
	devices   map[string]*recordedDevice // by anonymous id
	orders    map[string]sentOrder       // by user, name and properties; emptied when full
}

// senderFilter is an event filter, and the faults that affect it.
type senderFilter struct {
	*filterReading
	properties []string // the top-level ones that it reads
	ofUsers    bool
	inflatable bool

	orders, resent int
	resentBy       senders
	orderProperty  string
}

// recordedDevice does not depend on the order of events, because those without a userId are in another partition.
type recordedDevice struct {
	user   string
	shared bool // it has several users
	// The times of its first call with a userId, its last call that merges, and its last other call with a userId.
	first, merged, signed int64
	unsigned              []unsignedEvent // the latest ones that a filter selects
}

type unsignedEvent struct {
	at      int64
	filters []*senderFilter
}

type sentOrder struct {
	at               int64
	retryID, dedupID string
	public           bool
}

// LinkCalls says whether every call with both ids merges them, as with `usher serve --link-calls`.
func (s *Sightings) LinkCalls(on bool) { s.reading.faults.linkCalls = on }

// add adds a definition's filters.
func (r *senderReading) add(d *audience.Definition, filters []*filterReading) {
	byMatch := make(map[*audience.Match]*senderFilter)
	for _, f := range filters {
		if f.borrowed {
			continue
		}
		added := &senderFilter{filterReading: f, ofUsers: d.Scope == "" && d.Entity == nil}
		for _, w := range f.match.Where {
			added.reads(w.Path)
		}
		byMatch[f.match] = added
		r.filters = append(r.filters, added)
	}
	audience.Walk(&audience.Group{Of: d.Roots()}, func(c audience.Condition) {
		if count, ok := c.(*audience.Count); ok && byMatch[&count.Match] != nil {
			byMatch[&count.Match].inflatable = repeats.Inflate(d, c)
		}
		if aggregate, ok := c.(*audience.Aggregate); ok && byMatch[&aggregate.Match] != nil {
			byMatch[&aggregate.Match].inflatable = repeats.Inflate(d, c)
			byMatch[&aggregate.Match].reads(aggregate.Property)
		}
	})
}

func (f *senderFilter) reads(path string) {
	at := newCheckedPath(path)
	property, _, _ := strings.Cut(at.rest, ".")
	if at.top == "properties" && property != "" && !slices.Contains(f.properties, property) {
		f.properties = append(f.properties, property)
	}
}

func (r *senderReading) event(ev *Event, name *recordedName, decoded func() map[string]any, from origin) {
	if len(r.filters) == 0 {
		return
	}
	at := min(ev.Timestamp, from.now)
	device := r.device(ev, at)
	r.work++
	if r.work > sampleFrom && r.work/sampleRun%sampleEvery != 0 {
		return
	}
	r.clients.add(ev, from)
	unsigned := device != nil && ev.UserID == ""
	orderProperty, order := orderOf(ev)
	if !unsigned && orderProperty == "" {
		return
	}
	r.work += len(r.filters) / filtersPerWork
	var selecting []*senderFilter
	for _, f := range r.filters {
		if f.match.Call == ev.Call && f.selects(name) && (len(f.where) == 0 || len(failing(f.where, decoded(), from.now)) == 0) {
			selecting = append(selecting, f)
		}
	}
	if unsigned && len(selecting) > 0 {
		kept := device.unsigned[max(0, len(device.unsigned)+1-unsignedMax):]
		filters := slices.Clone(selecting[:min(len(selecting), unsignedFiltersMax)])
		device.unsigned = append(slices.Clone(kept), unsignedEvent{at: at, filters: filters})
	}
	if orderProperty == "" {
		return
	}
	resent := r.isResent(ev, order, at)
	for _, f := range selecting {
		f.orders++
		if resent && f.inflatable {
			f.resent++
			f.resentBy.add(from)
			f.orderProperty = orderProperty
		}
	}
}

// device records an event's ids. It returns nil if the device is not tracked.
func (r *senderReading) device(ev *Event, at int64) *recordedDevice {
	if r.linkCalls || ev.AnonymousID == "" || ev.AnonymousID == ev.UserID {
		return nil
	}
	d := r.devices[ev.AnonymousID]
	if d == nil {
		if len(r.devices) == devicesMax {
			return nil
		}
		if r.devices == nil {
			r.devices = make(map[string]*recordedDevice)
		}
		d = &recordedDevice{first: membership.Never}
		r.devices[strings.Clone(ev.AnonymousID)] = d
	}
	if ev.UserID == "" {
		return d
	}
	if d.user == "" {
		d.user = strings.Clone(ev.UserID)
	}
	d.shared = d.shared || d.user != ev.UserID
	d.first = min(d.first, at)
	if ev.Call == audience.Identify || ev.Call == audience.Alias || ev.PreviousID == ev.AnonymousID {
		d.merged = max(d.merged, at)
	} else {
		d.signed = max(d.signed, at)
	}
	return d
}

// orderOf returns the path of the id of an event's order, or "", and the JSON object that describes the order.
// GA4's export has that under ecommerce, beside columns that differ for each request.
func orderOf(ev *Event) (path, order string) {
	for _, property := range repeats.OrderProperties() {
		if ev.Call != audience.Track || !strings.Contains(ev.body, property) {
			continue
		}
		properties := memberAt(ev.body, "properties")
		if isOrderID(memberAt(properties, property)) {
			return property, properties
		}
		if ecommerce := memberAt(properties, "ecommerce"); isOrderID(memberAt(ecommerce, property)) {
			return "ecommerce." + property, ecommerce
		}
	}
	return "", ""
}

func isOrderID(text string) bool {
	id := valueAt(text)
	return id.kind == numberValue || (id.text != "" && id.text != "(not set)") // GA4's word for none
}

// isResent records an order, and reports whether it counts although its sender has just sent the same.
func (r *senderReading) isResent(ev *Event, order string, at int64) bool {
	if r.orders == nil || len(r.orders) == ordersMax {
		r.orders = make(map[string]sentOrder)
	}
	key := digestOf(string(ev.Key), ev.Name, fmt.Sprint(objectAt(order))) // prints in key order
	this := sentOrder{at: at, retryID: digestOf(ev.RetryID()), dedupID: digestOf(ev.DedupID), public: ev.Public}
	last, seen := r.orders[key]
	r.orders[key] = this
	sameMessage := ev.RetryID() != "" && last.retryID == this.retryID
	sameDedupID := ev.DedupID != "" && last.dedupID == this.dedupID
	soon := max(at-last.at, last.at-at) <= resendMillis
	return seen && soon && last.public == this.public && !sameMessage && !sameDedupID
}

func digestOf(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return string(sum[:16])
}

// unmerged counts the events without a userId that no call merged, and after which their user went on without
// signing in again, by filter. It also counts their devices, and all devices with a user.
func (r *senderReading) unmerged() (events map[*senderFilter]int, devices, signedIn int) {
	events = make(map[*senderFilter]int)
	for _, d := range r.devices { // sums; their order does not matter
		if d.user == "" || d.shared {
			continue
		}
		signedIn++
		affected := false
		for _, e := range d.unsigned {
			if max(d.first, d.merged) < e.at && e.at < d.signed {
				affected = true
				for _, f := range e.filters {
					events[f]++
				}
			}
		}
		if affected {
			devices++
		}
	}
	return events, devices, signedIn
}

func (r *senderReading) findings(ignoreStrays bool) (ds audience.Diagnostics) {
	unmerged, devices, signedIn := r.unmerged()
	widespread := devices >= sendersMin && 100*devices >= signedIn
	var noted *senderFilter // one such note for each definition suffices
	for _, f := range r.filters {
		bare := audience.Match{Call: f.match.Call, Names: f.match.Names}
		label := clipShown(bare.Label())
		note := func(format string, args ...any) {
			ds = append(ds, audience.Diagnostic{Place: f.match.Place, Note: true, Message: label + fmt.Sprintf(format, args...)})
		}
		ds = append(ds, r.clients.findings(f, label, ignoreStrays)...)
		repeated := noted != nil && noted.site.definition == f.site.definition
		if widespread && f.ofUsers && unmerged[f] > 0 && !repeated {
			noted = f
			note(" counts %d of its events for a guest, because at least %d of %d signed-in devices leave out userId at times: "+
				"send it with every call, or create the installation with `usher serve --link-calls`", unmerged[f], devices, signedIn)
		}
		if f.resent > 0 && (!ignoreStrays || !f.resentBy.few()) {
			note(" counts %d of %d orders twice, because they are sent again within a minute with a new messageId: "+
				"run `usher keys update KEY --deduplicate-by %s`, or send a dedupId", f.resent, f.orders-f.resent, f.orderProperty)
		}
	}
	return ds
}
