package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// CheckForwarders names the findings about the reports of `usher forward`.
const CheckForwarders = "forwarders"

const (
	// A report is a warning for reportWarnsFor, which is long enough for an alert, and a note until reportNotedFor.
	reportWarnsFor, reportNotedFor = time.Hour, 7 * 24 * time.Hour
	// mappingWarnsFor outlasts the interval at which a forwarder repeats that report.
	mappingWarnsFor = time.Minute
	// reportsReadMax bounds the reports of one reason that are added up. A forwarder sends at most 360 an hour.
	reportsReadMax = 1000
	// reportedMax bounds the findings of one reason.
	reportedMax    = 10
	reportsTimeout = 5 * time.Second
)

// reported is a forwarder's report, or the sum of several, with the time of the latest.
type reported struct {
	*forwarding.Report
	at time.Time
}

// ExamineForwarders finds the messages that forwarders have reported. For each reason, it adds up the hour before
// the latest report.
func ExamineForwarders(ctx context.Context, nc *nats.Conn) (findings []bus.Finding) {
	ctx, cancel := context.WithTimeout(ctx, reportsTimeout)
	defer cancel()
	if !leader.Permitted(ctx, nc, subject.StreamRejected) {
		return nil // the check of the permissions reports that
	}
	for _, reason := range forwarding.Reasons() {
		reports, err := readReports(ctx, nc, reason)
		if err != nil {
			return append(findings, bus.Finding{
				Severity: bus.Note, Check: CheckForwarders, Found: "not checked: " + err.Error(), Remedy: natsconf.ReadRemedy(err),
			})
		}
		findings = append(findings, judgeReports(reports, time.Now())...)
	}
	return findings
}

// readReports returns a reason's latest report and those of the hour before it, oldest first.
func readReports(ctx context.Context, nc *nats.Conn, reason forwarding.Reason) ([]reported, error) {
	last, err := leader.Get(ctx, nc, subject.StreamRejected, leader.Query{Last: reason.Subject()})
	if err != nil || last == nil || time.Since(last.Time) > reportNotedFor {
		return nil, err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	earlier, err := jetstreamext.GetBatch(ctx, js, subject.StreamRejected, reportsReadMax,
		jetstreamext.GetBatchSubject(reason.Subject()), jetstreamext.GetBatchStartTime(last.Time.Add(-reportWarnsFor)))
	if err != nil {
		return nil, err
	}
	var reports []reported
	add := func(data []byte, at time.Time) {
		if report, err := forwarding.Decode(data); err == nil { // a node has checked it
			reports = append(reports, reported{Report: report, at: at})
		}
	}
	for m, err := range earlier {
		if err != nil || m.Sequence >= last.Seq { // a replica may lag behind; the latest report is enough to warn
			break
		}
		add(m.Data, m.Time)
	}
	add(last.Data, last.Time)
	return reports, nil
}

// judgeReports returns a finding for each consumer that has reports, which are all of one reason.
func judgeReports(reports []reported, now time.Time) (findings []bus.Finding) {
	var sums []reported
	for _, r := range reports {
		i := slices.IndexFunc(sums, func(sum reported) bool { return sum.Stream == r.Stream && sum.Consumer == r.Consumer })
		if i < 0 {
			sums = append(sums, r)
			continue
		}
		sums[i].Merge(r.Report)
		sums[i].at = r.at
	}
	slices.SortFunc(sums, func(a, b reported) int { return b.at.Compare(a.at) })
	for _, sum := range sums[:min(len(sums), reportedMax)] {
		age := now.Sub(sum.at)
		if sum.Reason == forwarding.OtherMapping && age > mappingWarnsFor {
			continue
		}
		severity := bus.Warning
		if age > reportWarnsFor {
			severity = bus.Note
		}
		findings = append(findings, bus.Finding{
			Severity: severity, Check: CheckForwarders, About: sum.Stream, Remedy: sum.Reason.Remedy(),
			Found: fmt.Sprintf("%s; last reported at %s", sum.Report, sum.at.UTC().Format(time.RFC3339)),
		})
	}
	return findings
}
