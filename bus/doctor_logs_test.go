package bus

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

func TestLogsThatOutgrowTheirSpaceGetAWarning(t *testing.T) {
	t.Parallel()
	const gb = 1 << 30
	for name, c := range map[string]struct {
		present, disk, account, stream int64 // in GB; each of the two logs grows to 73
		want                           Severity
		text                           string
	}{
		"no known limit":      {want: Fine, text: "at 2.0 GB of events an hour, the retention of 3d needs 146.0 GB"},
		"a large disk":        {disk: 200, want: Fine},
		"a small disk":        {present: 1, disk: 98, account: 900, want: Warning, text: "the disk of a has room for 100.0 GB"},
		"no further growth":   {present: 73, disk: 1, want: Fine},
		"three replicas":      {account: 300, want: Warning, text: "the account's storage limit has room for 100.0 GB"},
		"a limit of each log": {present: 5, stream: 50, want: Warning, text: "size limit has room for 100.0 GB"},
	} {
		e := &examination{inst: Installation{Partitions: 2, Replicas: 3}}
		e.disk("a", 0, uint64(c.disk*gb))
		e.account.Limits.MaxStore = c.account * gb
		log := new(jetstream.StreamInfo)
		log.Config.MaxBytes, log.State.Bytes = c.stream*gb, uint64(c.present*gb)
		e.logFinding(logOutlook{bytes: float64(log.State.Bytes), rate: gb / 3600.0, keep: 72 * time.Hour}, e.logStores(log))
		if got := e.findings[len(e.findings)-1]; got.Severity != c.want || !strings.Contains(got.Found, c.text) {
			t.Errorf("%s: got %+v, want %s with %q", name, got, c.want, c.text)
		}
	}
}

func TestAServerNeedsSpaceOnlyForItsOwnLogs(t *testing.T) {
	t.Parallel()
	const report = `{"server": {"name": "b", "cluster": "c"},
		"statsz": {"jetstream": {"config": {"max_storage": 100}, "stats": {"storage": 40}}}}`
	var server serverStatistics
	check(t, json.Unmarshal([]byte(report), &server))
	got := serverStores(placedStreams(0, "abc", "bcd", "cde"), []serverStatistics{server})
	if want := []logStore{{name: "the storage limit of b", free: 60, logs: 2}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLogRateLeavesOutBulkLoadsAndBursts(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 1, true)
	js, err := jetstream.New(s.conn.nc)
	check(t, err)
	info := func() *jetstream.StreamInfo {
		stream, err := js.Stream(t.Context(), subject.LogStream(0))
		check(t, err)
		return stream.CachedInfo()
	}
	events, traits := subject.Log(0, subject.KindEvents), subject.Log(0, subject.KindTraits)
	for _, c := range []struct {
		to, body string
		share    float64
	}{
		{events, `{"event":"Viewed","userId":"ann"}`, 1},
		{traits, `{"userId":"ann","traits":{"plan":"pro"}}`, 0},
		{events, `{"type":"import","userId":"ann","import":{"cutoffs":[],"events":[]}}`, 0},
	} {
		before := info().State
		for range 2 * runSampleMax {
			_, err := js.Publish(t.Context(), c.to, []byte(c.body))
			check(t, err)
		}
		after := info().State
		got, err := s.conn.liveBytes(t.Context(), subject.LogStream(0), before.LastSeq+1, after.LastSeq+1)
		if want := c.share * float64(after.Bytes-before.Bytes); err != nil || got != want {
			t.Errorf("%s: got %v bytes, %v; want %v", c.body, got, err, want)
		}
	}
	if got, err := observeLog(t.Context(), s.conn.cfg, info(), time.Hour); err != nil || got.rate != 0 {
		t.Errorf("after one burst in an hour: got %+v, %v; want a rate of 0", got, err)
	}
}
