package bus

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/replicas"
)

const (
	// lagMax is how many operations a replica may lag before it gets a warning.
	lagMax = 10_000
	// fullPercent is the part of its size limit from which a stream counts as nearly full.
	fullPercent = 80
	// silentMax is how long a replica may be silent. A healthy one reports every second.
	silentMax = 5 * time.Second
	// streamTimeoutsMax is the number of unanswered requests after which the remaining streams are skipped.
	streamTimeoutsMax = 3
	// idleConsumerAge is how long a durable consumer may go unused before it counts as abandoned.
	idleConsumerAge = 7 * 24 * time.Hour
)

// streams compares every stream with its expected configuration, and returns those that respond.
func (e *examination) streams(ctx context.Context) (found []jetstream.Stream) {
	if e.nc.ConnectedClusterName() != "" && e.inst.Replicas == 1 {
		e.add(Failure, checkReplicas, "installation", "data has only one replica in this cluster, and is unavailable while its server is down",
			"start a node with --replicas 3 to update every stream")
	}
	before := len(e.findings)
	var down []string // the streams that cannot be used for now
	timeouts := 0
	for _, want := range streamConfigs(&e.inst) {
		stream, err := e.stream(ctx, want.Name)
		if errors.Is(err, context.DeadlineExceeded) {
			timeouts++
		}
		switch {
		case err == nil:
			found = append(found, stream)
			e.checkStream(stream.CachedInfo(), &want)
			if leaderless(stream.CachedInfo()) {
				down = append(down, want.Name)
			}
		case Passes(err):
			down = append(down, want.Name)
		default:
			e.noStream(want.Name, err)
		}
		if timeouts == streamTimeoutsMax {
			break
		}
	}
	e.unavailable(down, timeouts == streamTimeoutsMax)
	e.absentServers()
	healthy := len(e.network.absent) == 0 && !slices.ContainsFunc(e.findings[before:], func(f Finding) bool { return f.Severity != Note })
	if healthy {
		e.add(Fine, checkStreams, "", fmt.Sprintf("%d of %[1]d streams are healthy, none is missing", len(found)), "")
	}
	return found
}

func leaderless(info *jetstream.StreamInfo) bool {
	return info.Cluster != nil && info.Cluster.Leader == ""
}

func (e *examination) checkStream(info *jetstream.StreamInfo, want *jetstream.StreamConfig) {
	e.settings(&info.Config, want)
	e.replicas(info, want.Replicas)
	if info.Config.MaxBytes > 0 && want.Discard == jetstream.DiscardNew {
		e.fullStream(info)
	}
}

// unavailable reports the streams without a working leader together, because they share their cause.
func (e *examination) unavailable(streams []string, gaveUp bool) {
	if len(streams) == 0 {
		return
	}
	found := "these streams have no leader or do not respond, and cannot be read or written: " + strings.Join(streams, ", ")
	if gaveUp {
		found += "; the remaining ones were not checked"
	}
	if e.failed(checkNetwork) {
		e.add(Warning, checkReplicas, "", found, "restore the route. Until then, a stream repeats its election until a server that reaches all others wins")
		return
	}
	e.add(Failure, checkReplicas, "", found, "an election takes seconds, so check again. A majority of a stream's servers must be up and reach each other; `nats stream info` lists them")
}

// balance checks the spread of leaders and shards. It gives no advice while a replica is missing, because a
// move would then take a healthy one away.
func (e *examination) balance(streams []jetstream.Stream) {
	if e.failed(checkReplicas) || e.failed(checkNetwork) || len(e.network.absent) > 0 {
		e.add(Note, checkShards, "", "the balance of shards and leaders is not checked", "correct the servers' faults first")
		return
	}
	leaders := make(map[string]int)
	var infos []*jetstream.StreamInfo
	for _, stream := range streams {
		info := stream.CachedInfo()
		infos = append(infos, info)
		if info.Cluster != nil && info.Cluster.Leader != "" {
			leaders[info.Cluster.Leader]++
		}
	}
	e.spread(leaders)
	e.shards(infos)
}

func (e *examination) noStream(name string, err error) {
	if jsclient.IsMissing(err) {
		if name == bucketStream(subject.BucketDefinitions) {
			e.add(Failure, checkStreams, name, "the stream is missing, and nothing can be evaluated without definitions", "restore a backup with `usher restore`; this stream cannot be recreated")
			return
		}
		remedy := "restart a node to recreate it"
		if slices.Contains(essentialStreams(&e.inst), name) {
			remedy = "its contents are lost and nodes will not start: restore a backup, or start a node with --recreate to recreate it empty"
		}
		e.add(Failure, checkStreams, name, "the stream is missing", remedy)
		return
	}
	remedy := "a majority of its servers must be up; `nats stream info " + name + "` lists them"
	if errors.Is(err, nats.ErrPermissionViolation) {
		remedy = "grant this permission to operators, as in deploy/nats/users.conf"
	}
	e.add(Failure, checkStreams, name, "cannot inspect the stream: "+err.Error(), remedy)
}

// settings reports the settings that differ from the expected ones.
func (e *examination) settings(have, want *jetstream.StreamConfig) {
	if err := checkCompatible(have, want); err != nil {
		e.add(Failure, checkStreams, have.Name, err.Error(), "if it is not Usher's, use another account; otherwise back it up and remove it with `nats stream rm "+have.Name+"`")
		return
	}
	next := withManagedSettings(*have, want)
	next.Replicas = have.Replicas // checked separately
	a, b := reflect.ValueOf(*have), reflect.ValueOf(next)
	var differ []string
	for i := range a.NumField() {
		if !reflect.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface()) {
			differ = append(differ, a.Type().Field(i).Name)
		}
	}
	if len(differ) > 0 {
		e.add(Failure, checkStreams, have.Name, "these settings were changed: "+strings.Join(differ, ", "), "restart a node to repair them")
	}
}

// replicas checks the number of replicas, and whether they are current.
func (e *examination) replicas(info *jetstream.StreamInfo, want int) {
	name := info.Config.Name
	if have := info.Config.Replicas; have != want {
		e.add(Failure, checkReplicas, name, fmt.Sprintf("%d replicas, but the installation has %d", have, want),
			fmt.Sprintf("restart a node with --replicas %d to update the stream", want))
	}
	if info.Cluster == nil || leaderless(info) {
		return
	}
	if held := len(info.Cluster.Replicas) + 1; held < info.Config.Replicas {
		e.add(Failure, checkReplicas, name, fmt.Sprintf("only %d of its %d replicas have a server", held, info.Config.Replicas), "add a server (docs/operations.md#a-lost-server)")
	}
	for _, r := range info.Cluster.Replicas {
		unheard := len(e.statistics) > 0 && !e.responds(r.Name)
		silent := !r.Current && r.Active > silentMax
		switch {
		case unheard || silent || r.Offline:
			e.network.absent[r.Name]++
		case !r.Current && r.Lag > lagMax:
			e.add(Warning, checkReplicas, name, fmt.Sprintf("its replica on %s is %d operations behind", r.Name, r.Lag), "is the disk of "+r.Name+" or its network slow? If it does not catch up, restart it")
		case !r.Current:
			e.add(Note, checkReplicas, name, "its replica on "+r.Name+" is catching up", "check again shortly")
		}
	}
}

func (e *examination) fullStream(info *jetstream.StreamInfo) {
	remedy := "lower --retention, or raise the stream's max_bytes: a full log refuses producers"
	if e.inst.StorageBytesMax > 0 {
		remedy = "raise --max-storage or this stream's max_bytes, or for a log lower --retention: a full stream refuses writes"
	}
	if used := info.State.Bytes; used >= uint64(info.Config.MaxBytes)/100*fullPercent {
		e.storageUsage(Warning, info.Config.Name, used, info.Config.MaxBytes, remedy)
	}
}

const spreadRemedy = "run `usher cluster spread` with the nodes' credentials (docs/reference/cluster.md#spread-streams-after-adding-servers)"

// spread reports unevenly distributed stream leaders.
func (e *examination) spread(leaders map[string]int) {
	servers := max(len(e.statistics), len(leaders))
	total := 0
	for _, n := range leaders {
		total += n
	}
	if servers < 2 || total == 0 {
		return
	}
	var words []string
	severity, fair := Fine, (total+servers-1)/servers
	for _, name := range slices.Sorted(maps.Keys(leaders)) {
		words = append(words, fmt.Sprintf("%s %d", name, leaders[name]))
		if leaders[name] > 2*fair {
			severity = Warning
		}
	}
	e.add(severity, checkReplicas, "leaders", "stream leaders per server: "+strings.Join(words, ", "), spreadRemedy)
}

// consumers finds abandoned durable consumers.
func (e *examination) consumers(ctx context.Context, stream jetstream.Stream) {
	if stream.CachedInfo().State.Consumers == 0 {
		return
	}
	all, err := withTimeout(ctx, e, func(ctx context.Context) ([]*jetstream.ConsumerInfo, error) { return durablesOf(ctx, stream) })
	for _, c := range all {
		e.consumer(c)
	}
	if err != nil {
		remedy := "it may be electing a leader: check again shortly"
		if errors.Is(err, nats.ErrPermissionViolation) {
			remedy = "allow operators to publish on $JS.API.CONSUMER.>"
		}
		e.add(Note, checkConsumers, stream.CachedInfo().Config.Name, "cannot list its consumers: "+err.Error(), remedy)
	}
}

func (e *examination) consumer(c *jetstream.ConsumerInfo) {
	stored := strings.HasPrefix(c.Name, "_") // a stored destination's, which has a check of its own
	if c.NumWaiting > 0 || c.PushBound || stored {
		return
	}
	last := c.Created
	if c.Delivered.Last != nil && c.Delivered.Last.After(last) {
		last = *c.Delivered.Last
	}
	if age := c.TimeStamp.Sub(last); age > idleConsumerAge {
		e.add(Warning, checkConsumers, c.Stream+" "+c.Name, fmt.Sprintf("this durable consumer has been idle for %v and is %d messages behind", age.Round(time.Hour), c.NumPending),
			fmt.Sprintf("start its client, or remove it: `nats consumer rm %s %s`", c.Stream, c.Name))
	}
}

const checkShards = "shards"

// shards reports an unsharded installation, and each server's share of the snapshots.
func (e *examination) shards(streams []*jetstream.StreamInfo) {
	if e.inst.SnapshotShards == 0 {
		e.add(Note, checkShards, "", "all snapshots are in one stream", "the first node of this build migrates them to shards, and needs storage for a copy (docs/releases/0.2.0.md#snapshot-migration)")
		return
	}
	if e.nc.ConnectedClusterName() == "" {
		return
	}
	var servers []string
	for i := range e.statistics {
		if s := &e.statistics[i]; s.Statistics.JetStream != nil {
			servers = append(servers, s.Server.Name)
		}
	}
	placement := replicas.NewPlacement(streams, servers...)
	shards := replicas.Shards(e.inst.Snapshots(), e.inst.Partitions)
	if !placement.Settled(shards) {
		e.add(Note, checkShards, "", "a snapshot shard is moving or has no leader", "check again shortly")
		return
	}
	var shares []string
	for _, server := range placement.Servers() {
		shares = append(shares, fmt.Sprintf("%s %.0f%%", server, placement.Share(shards, server)))
	}
	severity := Warning
	if placement.Even(shards) {
		severity = Fine
	}
	e.add(severity, checkShards, "", "share of the snapshots per server: "+strings.Join(shares, ", "), spreadRemedy)
}
