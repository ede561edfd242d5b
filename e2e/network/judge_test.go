//go:build network && linux

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

// judge ends the load on a healed cluster, and checks all that it has stored, delivered and logged.
func (s *shop) judge() {
	s.t.Helper()
	s.stopCustomers()
	s.awaitServing(s.bystander.Conn())
	s.awaitOK(pinnedGateway + "/readyz")
	s.await("the destinations are up to date", func(context.Context) error { return s.model.settled() })
	s.await("the members are the model's", s.membersAreModelled)
	s.await("the members are counted", s.scanned)
	s.awaitQuiet()
	s.audit()
	s.model.judge()
	s.await("doctor finds no error, and sees the servers' pings", func(context.Context) error {
		faults, code := s.faults()
		if code != 0 || slices.ContainsFunc(faults, func(f bus.Finding) bool { return f.Check == "network" }) {
			return fmt.Errorf("exit code %d: %+v", code, faults)
		}
		return nil
	})
	for _, p := range s.gateways {
		s.judgeLog(p)
	}
	for _, h := range s.hosts {
		s.judgeLog(h.node)
	}
}

func (s *shop) membersAreModelled(ctx context.Context) error {
	members, err := s.bystander.Members(ctx, "cart")
	if err != nil {
		return err
	}
	var got []string
	for i := range members {
		got = append(got, string(members[i].Key))
	}
	slices.Sort(got)
	if want := s.model.members(); !slices.Equal(got, want) {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// deadlineMax exceeds the longest window of the definitions, and the session timeout.
const deadlineMax = 6 * time.Second

// awaitQuiet waits until no deadline is left: the logs are read, and have not grown for deadlineMax.
func (s *shop) awaitQuiet() {
	s.t.Helper()
	var messages uint64
	since := time.Now()
	s.await("the logs are quiet", func(ctx context.Context) error {
		status, err := node.Status(ctx, s.bystander.Conn())
		if err != nil {
			return err
		}
		var sum uint64
		for i := range status.Partitions {
			sum += status.Partitions[i].End
		}
		if busy := status.Total.Lag > 0 || status.Total.Unacknowledged > 0; busy || !status.Ready || sum != messages {
			since, messages = time.Now(), sum
		}
		if time.Since(since) < deadlineMax {
			return fmt.Errorf("%d messages, %+v", sum, status.Total)
		}
		return nil
	})
}

// audit requires every acknowledged event in a log, and exactly the transitions that follow from the logs.
func (s *shop) audit() {
	s.t.Helper()
	conn := s.connectAsNode()
	s.awaitReplicas(conn)
	logged := map[any]bool{}
	report, err := stored.Judge(s.t.Context(), conn.NATS(), stored.Installation{
		Partitions: partitions, Idle: audience.Millis(sessionTimeout.Milliseconds()), Revisions: s.revisions(conn),
		Event: func(payload []byte) {
			var event struct{ MessageID string }
			testutil.Must(s.t, json.Unmarshal(payload, &event))
			logged[event.MessageID] = true
		},
	})
	testutil.Must(s.t, err)
	s.t.Logf("auditor: %d messages, %d transitions, %d by time: %s", report.Messages, report.Transitions, report.ByTime, report)
	if len(report.Shown) > 0 {
		s.t.Errorf("%v; the first:\n%s", report.Differences, strings.Join(report.Shown, "\n"))
	}
	if report.ByTime == 0 || report.Uncertain > 0 {
		s.t.Errorf("got %d transitions by time and %d uncertain ones, want some and none", report.ByTime, report.Uncertain)
	}
	for id := range s.sent.Range {
		if !logged[id] {
			s.t.Errorf("event %q was acknowledged, but is in no log", id)
		}
	}
}

// awaitReplicas waits until the victim has caught up, because the auditor may read any replica.
func (s *shop) awaitReplicas(conn *bus.Conn) {
	s.t.Helper()
	js, err := jetstream.New(conn.NATS())
	testutil.Must(s.t, err)
	names := []string{subject.StreamTransitions, subject.StreamRejected}
	for p := range partitions {
		names = append(names, subject.LogStream(p))
	}
	for _, name := range names {
		s.await("the replicas of "+name+" are current", func(ctx context.Context) error {
			stream, err := js.Stream(ctx, name)
			if err != nil {
				return err
			}
			replicas := stream.CachedInfo().Cluster.Replicas
			if len(replicas) != len(s.hosts)-1 {
				return fmt.Errorf("got %d followers, want %d", len(replicas), len(s.hosts)-1)
			}
			for _, r := range replicas {
				if !r.Current || r.Lag > 0 {
					return fmt.Errorf("got replica %+v, want a current one", r)
				}
			}
			return nil
		})
	}
}

func (s *shop) revisions(conn *bus.Conn) map[uint64][]audience.Versioned {
	revisions := map[uint64][]audience.Versioned{}
	newest, err := conn.Definitions().Newest(s.t.Context())
	testutil.Must(s.t, err)
	for revision := uint64(1); revision <= newest; revision++ {
		manifest, definitions, err := conn.Definitions().Revision(s.t.Context(), revision)
		testutil.Must(s.t, err)
		revisions[revision] = make([]audience.Versioned, len(definitions))
		for i, d := range definitions {
			revisions[revision][i] = audience.Versioned{Definition: d, Version: manifest.Audiences[i].Version}
		}
	}
	return revisions
}

// equalLinesMax bounds how often a process may log one warning in a minute.
const equalLinesMax = 10

// judgeLog requires that a process still runs, and has not flooded its log.
func (s *shop) judgeLog(p *program.Program) {
	s.t.Helper()
	if !p.Running() {
		s.t.Errorf("%q has ended:\n%s", p.Cmd.Args, p.Err)
	}
	warning := regexp.MustCompile(`(?m)^time=(\S+T\d\d:\d\d)\S* level=(?:WARN|ERROR) (.*)`)
	attempts := regexp.MustCompile(` attempts=\d+`)
	counts := map[string]int{}
	for _, match := range warning.FindAllStringSubmatch(p.Err.String(), -1) {
		counts[match[1]+" "+attempts.ReplaceAllString(match[2], "")]++
	}
	for line, count := range counts {
		if count > equalLinesMax {
			s.t.Errorf("got %d equal lines, want at most %d: %s", count, equalLinesMax, line)
		}
	}
}

// awaitDiagnosis waits until doctor's only error is about the given thing. While NATS elects its leaders it
// reports more, but it must never blame permissions.
func (s *shop) awaitDiagnosis(about ...string) {
	s.t.Helper()
	blame := regexp.MustCompile(`(?i)permission|credential`)
	s.await("doctor names the cause", func(context.Context) error {
		faults, _ := s.faults()
		for _, f := range faults {
			if blame.MatchString(f.Check + f.Found + f.Remedy) {
				s.t.Errorf("doctor blames permissions: %+v", f)
			}
		}
		errs := slices.DeleteFunc(slices.Clone(faults), func(f bus.Finding) bool { return f.Severity != bus.Failure })
		if len(errs) != 1 || slices.ContainsFunc(about, func(name string) bool { return !strings.Contains(errs[0].About, name) }) {
			return fmt.Errorf("got %+v, want one error about %q", faults, about)
		}
		s.t.Logf("doctor: %s: %s", errs[0].About, errs[0].Found)
		return nil
	})
}
