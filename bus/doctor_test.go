package bus

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

func TestAtLeast(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{
		"2.11.0": true, "v2.11": true, "2.15.2": true, "3.0.0": true, "2.12.0-RC.1": true,
		"2.10.29": false, "1.99.0": false, "": false, "next": false,
	} {
		if got := atLeast(version, 2, 11); got != want {
			t.Errorf("%q is at least 2.11: %v, want %v", version, got, want)
		}
	}
}

func TestServersThatDeleteStreamsAreWarnedOf(t *testing.T) {
	t.Parallel()
	e := &examination{}
	for _, version := range []string{"2.14.1", "2.15.0", "2.15.2", "2.15.3", "2.15.10", "2.16.0", "3.15.0", "next"} {
		var s serverStatistics
		s.Server.Name, s.Server.Version = version, version
		e.statistics = append(e.statistics, s)
	}
	e.patches()
	var got []string
	for _, f := range e.findings {
		got = append(got, f.About+" "+string(f.Severity))
	}
	if want := []string{"2.15.0 warning", "2.15.2 warning"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPastAlarmIsANote(t *testing.T) {
	t.Parallel()
	e := &examination{}
	e.alarms(map[string]uint64{"apply_blocked": 1, "log_gap": 1, "register_differed": 6000, "step_panicked": 0, "transitions_lost": 2})
	var got []string
	for _, f := range e.findings {
		got = append(got, f.About+" "+string(f.Severity))
	}
	if want := []string{"apply_blocked error", "log_gap note", "register_differed note", "transitions_lost note"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDiskIsAnErrorOnlyWithLittleSpaceLeft(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	for _, tt := range []struct {
		used, free uint64
		want       []Severity
	}{
		{0, 0, nil}, // unknown
		{100, 900, []Severity{Fine}},
		{980_000, 20_000, []Severity{Warning}},
		{9800, 200, []Severity{Failure}},
		{10_000, 0, []Severity{Failure}},
	} {
		e := &examination{}
		e.disk("a", tt.used*mb, tt.free*mb)
		if !slices.EqualFunc(e.findings, tt.want, func(f Finding, want Severity) bool { return f.Severity == want }) {
			t.Errorf("%d MB used, %d MB free: got %+v, want %v", tt.used, tt.free, e.findings, tt.want)
		}
	}
}

func TestClockFindings(t *testing.T) {
	t.Parallel()
	sent := time.Unix(1000, 0)
	heard := sent.Add(20 * time.Millisecond)
	for skew, want := range map[time.Duration]Severity{
		0: Fine, 90 * time.Millisecond: Fine, -90 * time.Millisecond: Fine,
		200 * time.Millisecond: Warning, -200 * time.Millisecond: Warning,
		2 * time.Second: Failure, -time.Hour: Failure,
	} {
		e := &examination{}
		got := e.clock("n1", sent.Add(10*time.Millisecond+skew), sent, heard)
		if got != skew || e.findings[0].Severity != want || strings.Contains(e.findings[0].Remedy, "nodes use the servers' clock") == (want == Fine) {
			t.Errorf("a clock that is %v ahead: %v, %+v; want %s", skew, got, e.findings[0], want)
		}
	}
	e := &examination{statistics: make([]serverStatistics, 2)}
	for i := range e.statistics {
		e.statistics[i].sent, e.statistics[i].received = sent, heard
		e.statistics[i].Server.Time = sent.Add(time.Duration(i)*180*time.Millisecond - 80*time.Millisecond)
	}
	e.clocks(t.Context())
	if last := e.findings[len(e.findings)-1]; len(e.findings) != 3 || last.Severity != Warning || last.About != "servers" {
		t.Errorf("two clocks that are 180 ms apart: %+v", e.findings)
	}
}

// TestMissingStream checks that the remedy is one that a starting node accepts.
func TestMissingStream(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		subject.StreamTransitions:               "--recreate",
		subject.LogStream(1):                    "--recreate",
		subject.StreamRejected:                  "restart a node to recreate it",
		bucketStream(subject.BucketDefinitions): "cannot be recreated",
	} {
		e := &examination{inst: Installation{Partitions: 2}}
		e.noStream(name, jetstream.ErrStreamNotFound)
		if got := e.findings[0].Remedy; !strings.Contains(got, want) {
			t.Errorf("%s is missing: %q, want %q", name, got, want)
		}
	}
}

// TestMappedPartitions infers a mapping's partition count from the probes' routes.
func TestMappedPartitions(t *testing.T) {
	t.Parallel()
	const installed = 16
	for _, mapped := range []int{1, 2, 15, 16, 17, 32, 64} {
		reached := make(map[subject.Token]string)
		tokens := probeTokens(installed)
		for n := range moreProbes {
			tokens = append(tokens, subject.Token(fmt.Sprint("more-", n)))
		}
		for _, token := range tokens {
			reached[token] = ""
			if p := subject.Partition(token, mapped); p < installed {
				reached[token] = subject.LogStream(p)
			}
		}
		if got := mappedPartitions(reached, installed); got != mapped {
			t.Errorf("mapped to %d partitions: found %d", mapped, got)
		}
		reached[tokens[0]] = subject.StreamRejected
		if got := mappedPartitions(reached, installed); got != 0 {
			t.Errorf("a mapping of another sort: found %d, want none", got)
		}
	}
}

func TestDoctorWarnsInTheLastTwelfthOfACertificate(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		validity, left time.Duration
		warnings       int
	}{{730 * day, 61 * day, 0}, {730 * day, 60 * day, 1}, {90 * day, 30 * day, 0}, {day, 8 * time.Hour, 0}, {day, time.Hour, 1}} {
		var e examination
		end := now.Add(tc.left)
		e.certificates("n1", []*x509.Certificate{{NotBefore: end.Add(-tc.validity), NotAfter: end}}, now)
		if len(e.findings) != tc.warnings {
			t.Errorf("%v of %v left: got %+v, want %d warnings", tc.left, tc.validity, e.findings, tc.warnings)
		}
	}
}
