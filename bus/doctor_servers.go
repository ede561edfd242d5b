package bus

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

// The oldest supported nats-server. Backups use the stream archive format that
// 2.15 introduced, which older servers cannot restore.
const (
	majorNeeded = 2
	minorNeeded = 15
	// patchAdvised is that version's first release that keeps a stream whose files it cannot open.
	patchAdvised = 3
)

// The thresholds of clock skew, which is measured to within half a round trip. Skew misorders time by the
// same amount between partitions, and within a partition when its leader changes.
const (
	skewWarn = 100 * time.Millisecond
	skewFail = time.Second
)

// serverStatistics is a server's report about itself, with the times of the request and response.
type serverStatistics struct {
	Server struct {
		Name    string    `json:"name"`
		Cluster string    `json:"cluster"`
		Version string    `json:"ver"`
		Time    time.Time `json:"time"`
	} `json:"server"`
	Statistics struct {
		MemoryLimit int64 `json:"gomemlimit"` // 0 if it has none
		Routes      []struct {
			Name string `json:"name"`
		} `json:"routes"`
		JetStream *struct {
			Config struct {
				MaxStore int64  `json:"max_storage"`
				StoreDir string `json:"store_dir"`
			} `json:"config"`
			Stats struct {
				Store    uint64 `json:"storage"`
				Reserved uint64 `json:"reserved_storage"` // by streams with a size limit
			} `json:"stats"`
		} `json:"jetstream"`
	} `json:"statsz"`
	sent, received time.Time
}

// servers checks each server of the cluster or, without permission for that, only the connected one.
func (e *examination) servers() {
	e.statistics = e.queryServers(subject.Servers)
	if len(e.statistics) == 0 {
		e.version(e.nc.ConnectedServerName(), e.nc.ConnectedServerVersion())
		return
	}
	e.routes()
	versions := make(map[string]bool)
	for i := range e.statistics {
		s := &e.statistics[i]
		e.version(s.Server.Name, s.Server.Version)
		versions[s.Server.Version] = true
		js := s.Statistics.JetStream
		switch {
		case js == nil:
			e.add(Warning, checkJetStream, s.Server.Name, "JetStream is disabled on this server", enableJetStream)
		case js.Config.MaxStore > 0 && js.Config.MaxStore < rejectedBytesMax:
			e.add(Failure, checkStorage, s.Server.Name, fmt.Sprintf("its storage limit is %s, but the stream %s alone reserves %s",
				formatBytes(js.Config.MaxStore), subject.StreamRejected, formatBytes(int64(rejectedBytesMax))), "raise max_file_store")
		default:
			e.storageUsage(Note, strings.TrimSpace(s.Server.Name+" "+js.Config.StoreDir), max(js.Stats.Store, js.Stats.Reserved), js.Config.MaxStore,
				"this is max_file_store, not the disk, whose free space NATS does not report: check that with df. "+
					"Before either is full, add space or lower --retention (docs/operations.md#a-full-disk)")
		}
	}
	if len(versions) > 1 {
		e.add(Warning, checkVersion, "cluster", "the servers run different versions", "upgrade them to one version, one server at a time")
	}
}

// uncheckedServers says whether [examination.servers] may have missed any, given the result of allStatistics.
func (e *examination) uncheckedServers(all []serverStatistics) {
	if len(e.statistics) > 0 || e.asNode { // for a node's credentials, the check of permissions says so
		return
	}
	if len(all) > 0 {
		e.add(Fine, checkVersion, subject.Servers, "the embedded server is the only one", "")
		return
	}
	e.add(Note, checkVersion, subject.Servers, "no server responds on this subject, so only the connected server is checked, without clocks and storage limits",
		"import it from the system account and allow it for operators, as in deploy/nats/users.conf")
}

// allStatistics returns the statistics of the separate servers, or else of the embedded one.
func (e *examination) allStatistics() []serverStatistics {
	if len(e.statistics) == 0 && e.nc.ConnectedClusterName() == "" {
		return e.queryServers(natsconf.EmbeddedStatistics)
	}
	return e.statistics
}

// queryServers returns the statistics of every responding server, sorted by name.
func (e *examination) queryServers(subj string) []serverStatistics {
	sent := time.Now()
	var all []serverStatistics
	for _, m := range e.requestAll(subj, nil) {
		s := serverStatistics{sent: sent, received: m.received}
		if json.Unmarshal(m.Data, &s) == nil && s.Server.Name != "" {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b serverStatistics) int { return strings.Compare(a.Server.Name, b.Server.Name) })
	return all
}

// timedResponse is a response with its arrival time.
type timedResponse struct {
	*nats.Msg
	received time.Time
}

// requestAll collects the responses of all servers. It returns none if the request is not permitted.
func (e *examination) requestAll(subj string, data []byte) []timedResponse {
	const quiet = 300 * time.Millisecond // after the last response
	inbox := e.nc.NewInbox()
	sub, err := e.nc.SubscribeSync(inbox)
	if err != nil {
		return nil
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only if the connection is closed
	if e.checkPermitted(func() error { return e.nc.PublishRequest(subj, inbox, data) }) != nil {
		return nil
	}
	var all []timedResponse
	for wait := time.Second; ; wait = quiet {
		m, err := sub.NextMsg(wait)
		if err != nil || len(m.Data) == 0 {
			return all
		}
		all = append(all, timedResponse{m, time.Now()})
	}
}

func (e *examination) version(name, version string) {
	needed := fmt.Sprintf("%d.%d", majorNeeded, minorNeeded)
	if !atLeast(version, majorNeeded, minorNeeded) {
		e.add(Failure, checkVersion, name, "nats-server "+version+" is older than "+needed+" and cannot restore backups", "upgrade to "+needed+" or later, one server at a time")
		return
	}
	e.add(Fine, checkVersion, name, "nats-server "+version+", "+needed+" or later is required", "")
}

// patches warns of supported servers that are older than [patchAdvised]. That is advice, so it raises no alert.
func (e *examination) patches() {
	if len(e.statistics) == 0 {
		e.patch(e.nc.ConnectedServerName(), e.nc.ConnectedServerVersion())
	}
	for i := range e.statistics {
		e.patch(e.statistics[i].Server.Name, e.statistics[i].Server.Version)
	}
}

func (e *examination) patch(name, version string) {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch)
	if err != nil || major != majorNeeded || minor != minorNeeded || patch >= patchAdvised {
		return
	}
	e.add(Warning, checkVersion, name, "nats-server "+version+" deletes a stream whose files it cannot open, as after a run as root",
		fmt.Sprintf("upgrade to %d.%d.%d or later, one server at a time; until then, always start it as the same user", major, minor, patchAdvised))
}

func atLeast(version string, major, minor int) bool {
	var haveMajor, haveMinor int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &haveMajor, &haveMinor)
	if err != nil {
		return false
	}
	if haveMajor != major {
		return haveMajor > major
	}
	return haveMinor >= minor
}

// clocks compares each server's clock with this machine's, and so with the other servers'.
func (e *examination) clocks(ctx context.Context) {
	if len(e.statistics) == 0 {
		e.clockOfStream(ctx)
		return
	}
	var skews []time.Duration
	for _, s := range e.statistics {
		skews = append(skews, e.clock(s.Server.Name, s.Server.Time, s.sent, s.received))
	}
	if apart := slices.Max(skews) - slices.Min(skews); apart >= skewWarn {
		e.add(severityOfSkew(apart), checkClock, "servers", fmt.Sprintf("the servers' clocks are %v apart", apart.Round(time.Millisecond)),
			"run NTP on every server: after a leader change, a log's time can stall for that long")
	}
}

// clockOfStream is the fallback without permission to query the servers. It uses the timestamp in a stream
// leader's response.
func (e *examination) clockOfStream(ctx context.Context) {
	sent := time.Now()
	stream, err := e.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return // the streams check reports it
	}
	if at := stream.CachedInfo().TimeStamp; !at.IsZero() {
		e.clock("leader of "+subject.StreamTransitions, at, sent, time.Now())
	}
}

// clock reports and returns an estimate of how far a server's clock is ahead of this machine's.
func (e *examination) clock(about string, at, sent, received time.Time) time.Duration {
	took := received.Sub(sent)
	skew := at.Sub(sent.Add(took / 2))
	sure := max(skew.Abs()-took/2, 0)
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	e.add(severityOfSkew(sure), checkClock, about, fmt.Sprintf("%v %s this machine's, to within %v", skew.Abs().Round(time.Millisecond), direction, (took/2).Round(time.Millisecond)+time.Millisecond),
		"run NTP on both machines: nodes use the servers' clock, so transition times are wrong if that clock is")
	return skew
}

func severityOfSkew(skew time.Duration) Severity {
	switch {
	case skew >= skewFail:
		return Failure
	case skew >= skewWarn:
		return Warning
	default:
		return Fine
	}
}

// expiryNoticeShare is the part of a certificate's validity in which its end is reported: 60 days of two years.
// Automatic renewal happens earlier, so it causes no warning however short the validity is.
const expiryNoticeShare = 12

// certificates warns if a certificate that a server presents is about to expire.
func (e *examination) certificates(server string, chain []*x509.Certificate, now time.Time) {
	for _, c := range chain {
		if c.NotAfter.Sub(now) > c.NotAfter.Sub(c.NotBefore)/expiryNoticeShare {
			continue
		}
		e.add(Warning, checkReach, server,
			fmt.Sprintf("its TLS certificate expires at %s, and no client can connect after that", c.NotAfter.UTC().Format(time.RFC3339)),
			"give the server a renewed certificate, and reload it if it is a stock nats-server; with the folders of `usher cluster`, see `usher cluster renew --help`")
		return
	}
}
