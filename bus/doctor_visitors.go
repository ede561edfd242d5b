package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/replay/sizing"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const checkMemory = "memory"

const (
	// newVisitorsMin is how many new visitors the sample must have for a projection.
	newVisitorsMin = 30
	// unreadPercentMax is how much of the sample may be undecodable.
	unreadPercentMax = 10
	// memoryPercentMax is the part of a server's memory limit that its subjects may need.
	memoryPercentMax = 80
	// For a server without a known limit, these needs get a note and a warning. The warning also takes twice the
	// present need: a server that holds its subjects now has shown that it can.
	unknownNoteBytes, unknownWarnBytes = 1 << 30, 4 << 30
	// causesNamedMax is how many causes one finding names.
	causesNamedMax = 3
)

// visitorOutlook is the projection of an installation's subjects.
type visitorOutlook struct {
	*sizing.Projection
	set *rules.RuleSet
	now time.Time
	// ifForgetBlank is the projection with --forget-blank, if that is off.
	ifForgetBlank *sizing.Projection
}

// memory projects the subjects that the present traffic will leave, and compares them with the servers' memory.
func (e *examination) memory(ctx context.Context, streams []jetstream.Stream, statistics []serverStatistics) {
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	outlook, err := projectVisitors(ctx, e.cfg, &e.inst)
	if err != nil {
		e.add(Note, checkMemory, "", "not projected, because the snapshots cannot be sampled: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	var infos []*jetstream.StreamInfo
	for _, stream := range streams {
		infos = append(infos, stream.CachedInfo())
	}
	limits := make(map[string]int64)
	for i := range statistics {
		limits[statistics[i].Server.Name] = statistics[i].Statistics.MemoryLimit
	}
	e.memoryFinding(outlook, &serverMemory{streams: infos, connected: e.nc.ConnectedServerName(), limits: limits})
}

func projectVisitors(ctx context.Context, cfg Config, inst *Installation) (_ *visitorOutlook, err error) {
	conn, err := Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer func() {
		if denial := conn.nc.LastError(); err != nil && errors.Is(denial, nats.ErrPermissionViolation) {
			err = denial // a denied request only times out
		}
	}()
	o := &visitorOutlook{now: conn.Now()}
	sample, err := sampleSnapshots(ctx, conn, inst, o.now.Add(-24*time.Hour))
	if err != nil {
		return nil, err
	}
	manifest, err := conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	if _, o.set, err = conn.Definitions().BoundRuleSet(ctx, manifest.Revision); err != nil {
		return nil, err
	}
	retention, _, err := conn.Retention(ctx)
	if err != nil {
		return nil, err
	}
	retention.Keep = cmp.Or(retention.Keep, KeepDefault)
	retention.ForgetExits = cmp.Or(retention.ForgetExits, forgetExitsDefault)
	consumers, err := conn.Durables(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, err
	}
	project := func(set *rules.RuleSet) *sizing.Projection {
		p := sizing.NewProjection(sizing.Config{
			Rules: set, Keep: retention.Keep, Now: o.now, ExitRetention: visitorExitRetention(set, &retention, consumers),
			Session: session.Config{Idle: inst.Idle, Forget: inst.ForgetKeys, NoActivity: inst.NoActivity, LinkCalls: inst.LinkCalls},
		})
		for _, s := range sample {
			p.Add(s.key, s.data, s.weight)
		}
		return p
	}
	o.Projection = project(o.set)
	if o.set.ForgetBlank() == 0 {
		o.ifForgetBlank = project(o.set.WithForgetBlank(sizing.ShortRetention(o.set, retention.Keep)))
	}
	return o, nil
}

// visitorExitRetention returns how long each audience's record stays after an anonymous visitor's exit. It ignores
// the backlog of the consumers, which passes.
func visitorExitRetention(set *rules.RuleSet, r *Retention, consumers []*jetstream.ConsumerInfo) func(membership.AudienceKey) audience.Millis {
	long := r.shorter(r.ForgetExits, set.ForgetAnonymous())
	short := r.shorter(long, set.ForgetBlank())
	return func(key membership.AudienceKey) audience.Millis {
		d, defined := set.Definition(key)
		delivered := slices.ContainsFunc(consumers, func(c *jetstream.ConsumerInfo) bool {
			return isDestination(c) && selects(&c.Config, subject.Transitions(string(key)))
		})
		if delivered || (defined && d.Measured()) {
			return audience.Millis(long.Milliseconds())
		}
		return audience.Millis(short.Milliseconds())
	}
}

// serverMemory is what the servers hold, and their memory.
type serverMemory struct {
	streams   []*jetstream.StreamInfo
	connected string
	limits    map[string]int64 // of the servers that report; 0 if one has none
}

// serverNeed is the memory for one server's subjects, in bytes.
type serverNeed struct {
	server             string
	present, projected float64
	limit              int64 // 0 if it is unknown
}

func (n *serverNeed) severity() Severity {
	need := max(n.present, n.projected)
	switch {
	case n.limit > 0 && 100*need >= memoryPercentMax*float64(n.limit):
		return Warning
	case n.limit > 0 || need < unknownNoteBytes:
		return Fine
	case need >= unknownWarnBytes && need >= 2*n.present:
		return Warning
	default:
		return Note
	}
}

// moreUrgent orders servers by severity, then by the part of their limit that they need, then by that need.
func moreUrgent(a, b serverNeed) int {
	rank := func(n *serverNeed) int { return slices.Index([]Severity{Fine, Note, Warning}, n.severity()) }
	part := func(n *serverNeed) float64 {
		if n.limit == 0 {
			return 0
		}
		return n.projected / float64(n.limit)
	}
	return cmp.Or(cmp.Compare(rank(&a), rank(&b)), cmp.Compare(part(&a), part(&b)), cmp.Compare(a.projected, b.projected))
}

// subjectCounts are the subjects of an installation.
type subjectCounts struct{ snapshots, records float64 }

func (c subjectCounts) String() string { return formatAbout(c.snapshots + c.records) }

func (e *examination) presentSubjects(streams []*jetstream.StreamInfo) (present subjectCounts) {
	shards := e.inst.Snapshots().Streams()
	for _, info := range streams {
		if info.Config.Name == subject.StreamTransitions {
			present.records = float64(info.State.NumSubjects)
		} else if slices.Contains(shards, info.Config.Name) {
			present.snapshots += float64(info.State.NumSubjects)
		}
	}
	return present
}

// serverNeeds returns the need of each server. Without a cluster, that is the connected one.
func (e *examination) serverNeeds(m *serverMemory, present, projected subjectCounts) []serverNeed {
	placement := replicas.NewPlacement(m.streams)
	shards := replicas.Shards(e.inst.Snapshots(), e.inst.Partitions)
	transitions := replicas.Others([]string{subject.StreamTransitions})
	servers := placement.Servers()
	if len(servers) == 0 {
		servers = []string{m.connected}
	}
	var needs []serverNeed
	for _, server := range servers {
		share := func(g replicas.Group) float64 {
			if !placement.Settled(g) { // any server may get it
				return 1
			}
			return placement.Share(g, server) / 100
		}
		memory := func(c subjectCounts) float64 {
			return sizing.Memory(share(shards)*c.snapshots + share(transitions)*c.records)
		}
		needs = append(needs, serverNeed{server: server, present: memory(present), projected: memory(projected), limit: m.limits[server]})
	}
	return needs
}

func (e *examination) memoryFinding(o *visitorOutlook, m *serverMemory) {
	present := e.presentSubjects(m.streams)
	projected := subjectCounts{o.Snapshots, o.Records}
	found := fmt.Sprintf("%v snapshots and membership records are stored", present)
	doubt := o.doubt()
	if doubt != "" {
		projected = present
		found += "; their growth is not projected, because " + doubt
	} else {
		found += fmt.Sprintf(", and about %s new anonymous visitors a day will make that about %v", formatAbout(o.PerDay), projected)
		if age := o.now.Sub(time.UnixMilli(o.Earliest)); age < 23*time.Hour {
			found += ", or more, because Usher has seen less than a day of traffic"
		}
	}
	needs := e.serverNeeds(m, present, projected)
	need := slices.MaxFunc(needs, moreUrgent)
	found += fmt.Sprintf("; the server %s needs up to %s for its share, ", need.server, formatBytes(int64(max(need.present, need.projected))))
	if need.limit > 0 {
		found += "and its memory limit is " + formatBytes(need.limit)
	} else {
		found += "and its memory limit is unknown"
	}
	severity := need.severity()
	var remedies []string
	if severity != Fine && doubt == "" {
		var causes []string
		causes, remedies = o.causes()
		found = strings.Join(append([]string{found}, causes...), ". ")
	}
	e.add(severity, checkMemory, "", found, strings.Join(append(remedies, m.remedy(&need)), "; or "))
	e.indexFinding(m.streams, needs)
}

func (m *serverMemory) remedy(need *serverNeed) string {
	switch {
	case need.limit > 0:
		return "give the servers more memory (docs/sizing.md)"
	case len(m.limits) == 0:
		return "check that the servers have that much memory: doctor sees their GOMEMLIMIT only through the " + subject.Servers + " import (docs/sizing.md)"
	default:
		return "check that the servers have that much memory, and state it in their GOMEMLIMIT, which doctor compares (docs/sizing.md)"
	}
}

// doubt says why the sample allows no projection, or returns "".
func (o *visitorOutlook) doubt() string {
	switch {
	case 100*o.Unread > unreadPercentMax*o.Sampled:
		return fmt.Sprintf("%d of %d sampled snapshots cannot be read with the newest definitions, as during a change", o.Unread, o.Sampled)
	case o.New < newVisitorsMin:
		return fmt.Sprintf("a sample of %d snapshots has fewer than %d new anonymous visitors of the last day", o.Sampled, newVisitorsMin)
	default:
		return ""
	}
}

// causes names the largest causes of the projected subjects, and what would lower their number.
func (o *visitorOutlook) causes() (causes, remedies []string) {
	const worthwhile = 0.9
	if with := o.ifForgetBlank; with != nil && with.Snapshots+with.Records < worthwhile*(o.Snapshots+o.Records) {
		remedies = append(remedies, fmt.Sprintf("start a node with --forget-blank, which would leave about %v", subjectCounts{with.Snapshots, with.Records}))
	}
	all := o.Causes()
	for _, c := range all[:min(len(all), causesNamedMax)] {
		share := fmt.Sprintf(" (%.0f%% of the visitors, %s subjects)", 100*c.PerDay/o.PerDay, formatAbout(c.Subjects))
		switch {
		case c.Keeper != nil:
			causes = append(causes, sizing.Describe(c.Keeper, o.set)+share)
			remedies = append(remedies, fmt.Sprintf("for %s, %s", c.Keeper.Key, c.Keeper.Remedy))
		case c.Audience != "":
			causes = append(causes, fmt.Sprintf("%s leaves a membership record for each visitor who enters it%s", c.Audience, share))
			remedies = append(remedies, fmt.Sprintf("make %s narrower", c.Audience))
		default:
			causes = append(causes, "The anonymous id of a visitor who signs in stays as long as a known user"+share)
		}
	}
	var keepBlank string
	if o.set.ForgetBlank() > 0 {
		keepBlank = ", and pass --forget-blank too" // --forget-anonymous alone turns it off
	}
	if o.set.ForgetAnonymous() == 0 {
		remedies = append(remedies, "start a node with --forget-anonymous 30d"+keepBlank)
	} else if slices.ContainsFunc(all, func(c sizing.Cause) bool { return c.Keeper != nil && c.Keeper.For == 0 && c.Keeper.Until == "" }) {
		remedies = append(remedies, "shorten --forget-anonymous"+keepBlank)
	}
	return causes, remedies
}

// formatAbout writes an estimated count.
func formatAbout(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.1f million", n/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%.0f,000", min(n/1e3, 999))
	default:
		return fmt.Sprintf("%.0f", n)
	}
}
