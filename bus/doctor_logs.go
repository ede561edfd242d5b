package bus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Keys are hashed over the logs, so the one of median size stands for all. Its last day is divided into periods, and
// the median period gives the rate. So neither a busy id nor a burst raises it.
const (
	ratePeriods              = 12
	rateSpanMin, rateSpanMax = time.Hour, 24 * time.Hour
	// recordOverhead is what NATS's file store adds to each message, in bytes.
	recordOverhead = 30
	// purgeLag is how long the logs keep messages beyond their retention by default: see [Retention.Every].
	purgeLag = time.Hour
)

// logStore is a disk or a limit that some replicas of the logs share.
type logStore struct {
	name string
	free float64 // bytes
	logs int
}

// logOutlook describes a typical log.
type logOutlook struct {
	bytes float64 // at present
	rate  float64 // bytes per second
	keep  time.Duration
}

// logGrowth projects the size that the logs reach within their retention, and compares it with the space for them.
func (e *examination) logGrowth(ctx context.Context, streams []jetstream.Stream, statistics []serverStatistics) {
	names := replicas.Logs(e.inst.Partitions).Streams
	var logs []*jetstream.StreamInfo
	for _, stream := range streams {
		if info := stream.CachedInfo(); slices.Contains(names, info.Config.Name) {
			logs = append(logs, info)
		}
	}
	if len(logs) < len(names) {
		return // the check "streams" reports that
	}
	slices.SortFunc(logs, func(a, b *jetstream.StreamInfo) int { return cmp.Compare(a.State.Bytes, b.State.Bytes) })
	typical := logs[(len(logs)-1)/2]
	span := min(typical.TimeStamp.Sub(typical.State.FirstTime), rateSpanMax)
	if typical.State.Msgs == 0 || span < rateSpanMin {
		return
	}
	outlook, err := observeLog(ctx, e.cfg, typical, span)
	if err != nil {
		e.add(Note, checkStorage, "logs", "their size is not projected: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	e.logFinding(outlook, append(e.logStores(typical), serverStores(logs, statistics)...))
}

// logStores returns the stores that all logs share.
func (e *examination) logStores(typical *jetstream.StreamInfo) (stores []logStore) {
	add := func(name string, free int64, copies int) {
		stores = append(stores, logStore{name: name, free: float64(free), logs: copies * e.inst.Partitions})
	}
	if limit := typical.Config.MaxBytes; limit > 0 {
		add("the logs' size limit", (limit-int64(typical.State.Bytes))*int64(e.inst.Partitions), 1)
	}
	if limit := e.account.Limits.MaxStore; limit > 0 {
		add("the account's storage limit", limit-int64(e.account.Store), e.inst.Replicas)
	}
	return append(stores, e.disks...)
}

// serverStores returns the storage limit of each server that has one.
func serverStores(logs []*jetstream.StreamInfo, statistics []serverStatistics) (stores []logStore) {
	for i := range statistics {
		server, js := statistics[i].Server, statistics[i].Statistics.JetStream
		if js == nil || js.Config.MaxStore <= 0 {
			continue
		}
		store := logStore{name: "the storage limit of " + server.Name, free: float64(js.Config.MaxStore) - float64(js.Stats.Store)}
		isHere := func(p *jetstream.PeerInfo) bool { return p.Name == server.Name }
		for _, log := range logs {
			c := log.Cluster
			if server.Cluster == "" || c == nil || c.Leader == server.Name || slices.ContainsFunc(c.Replicas, isHere) {
				store.logs++
			}
		}
		if store.logs > 0 {
			stores = append(stores, store)
		}
	}
	return stores
}

// logFinding warns if the logs' growth takes most of the free space in any store.
func (e *examination) logFinding(o logOutlook, stores []logStore) {
	size := o.rate * (o.keep + purgeLag).Seconds()
	total := func(each float64) string { return formatBytes(int64(each * float64(e.inst.Partitions))) }
	found := fmt.Sprintf("at %s of events an hour, the retention of %v needs %s per replica",
		total(o.rate*time.Hour.Seconds()), audience.Millis(o.keep.Milliseconds()), total(size))
	if len(stores) == 0 {
		e.add(Fine, checkStorage, "logs", found, "")
		return
	}
	room := func(s logStore) float64 { return max(s.free, 0) / float64(s.logs) }
	tightest := slices.MinFunc(stores, func(a, b logStore) int { return cmp.Compare(room(a), room(b)) })
	found += fmt.Sprintf(", and %s has room for %s", tightest.name, total(o.bytes+room(tightest)))
	severity := Fine
	if 100*(size-o.bytes) > fullPercent*room(tightest) {
		severity = Warning
	}
	e.add(severity, checkStorage, "logs", found,
		"add space or lower --retention: a full log refuses events (docs/operations.md#a-full-disk)")
}

// observeLog measures the last span of a log.
func observeLog(ctx context.Context, cfg Config, log *jetstream.StreamInfo, span time.Duration) (logOutlook, error) {
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	conn, err := Connect(ctx, cfg)
	if err != nil {
		return logOutlook{}, err
	}
	defer conn.Close()
	retention, _, err := conn.Retention(ctx)
	if err != nil {
		return logOutlook{}, err
	}
	period := span / ratePeriods
	end := log.State.LastSeq + 1
	written := make([]float64, ratePeriods)
	for i := range written {
		since := log.TimeStamp.Add(-time.Duration(i+1) * period)
		first, err := conn.client.Get(ctx, log.Config.Name, jsclient.Query{Since: &since})
		if err == nil && first != nil && first.Seq < end {
			written[i], err = conn.liveBytes(ctx, log.Config.Name, first.Seq, end)
			end = first.Seq
		}
		if err != nil {
			return logOutlook{}, err
		}
	}
	slices.Sort(written)
	rate := written[ratePeriods/2] / period.Seconds()
	return logOutlook{bytes: float64(log.State.Bytes), rate: rate, keep: cmp.Or(retention.Keep, KeepDefault)}, nil
}

// liveBytes estimates the size of a log's messages from first up to, but without, end. It reads the first few, and
// leaves out what syncs and imports write.
func (c *Conn) liveBytes(ctx context.Context, stream string, first, end uint64) (float64, error) {
	decoder, err := rules.Compile(0, nil)
	if err != nil {
		return 0, err
	}
	sampled := min(end-first, runSampleMax)
	run := jsclient.Scan{Stream: stream, Consumer: jsclient.ConsumerConfig{Want: runSampleMax}, After: first - 1, End: first + sampled - 1}
	bytes := 0
	err = c.client.Scan(ctx, &run, func(m *nats.Msg, meta jsclient.Metadata) error {
		if msg := logMessage(m, meta, logform.End{}); !isBulk(decoder, &msg) {
			stored := nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data}
			bytes += recordOverhead + stored.Size()
		}
		return nil
	})
	return float64(bytes) * float64(end-first) / float64(sampled), err
}

func isBulk(decoder *rules.RuleSet, m *partition.Message) bool {
	if m.Kind != partition.EventMessage {
		return m.Kind == partition.TraitsMessage
	}
	ev, err := decoder.DecodeEvent(m.Payload, m.Encoding)
	return err == nil && ev.Import != nil
}
