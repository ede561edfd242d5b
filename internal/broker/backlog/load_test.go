package backlog

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// cohort is users whose records have the same length. They are members if that is odd.
type cohort struct{ users, length int }

// storeCohorts returns the sequences of the members' last entries.
func (s *site) storeCohorts(audience string, cohorts ...cohort) (members []uint64) {
	info, err := s.stream.Info(s.ctx)
	testutil.Must(s, err)
	seq := info.State.LastSeq
	for i, c := range cohorts {
		for n := range c.length * c.users {
			round, user := n/c.users, n%c.users
			data := []string{entryPrefix, exitPrefix}[round%2] + "}"
			_, err := s.js.PublishAsync(fmt.Sprintf("transitions.%s.%d-%d", audience, i, user), []byte(data))
			testutil.Must(s, err)
			seq++
			if round == c.length-1 && round%2 == 0 {
				members = append(members, seq)
			}
			if seq%1000 == 0 {
				<-s.js.PublishAsyncComplete()
			}
		}
	}
	<-s.js.PublishAsyncComplete()
	return members
}

// watchInfoRequests returns a function that counts the later requests for the list of vip, and for a record's length.
func (s *site) watchInfoRequests() func() (lists, lengths int) {
	requests := make(chan *nats.Msg, 1000)
	_, err := s.js.Conn().ChanSubscribe("$JS.API.STREAM.INFO.*", requests)
	testutil.Must(s, err)
	return func() (lists, lengths int) {
		testutil.Must(s, s.js.Conn().Flush())
		for len(requests) > 0 {
			if m := <-requests; bytes.Contains(m.Data, []byte(vip)) {
				lists++
			} else if bytes.Contains(m.Data, []byte("transitions.vip.")) {
				lengths++
			}
		}
		return lists, lengths
	}
}

func TestLongHistoryIsListedOnlyIfItHasFewRecords(t *testing.T) {
	t.Parallel()
	const scale = 50 // by which the limit and the audiences are smaller than real ones
	regulars := cohort{3000 / scale, 41}
	for name, tt := range map[string]struct {
		cohorts        []cohort
		countErr       error
		scattered      bool
		lists, lengths int
		scanned        bool
	}{
		"regulars":              {cohorts: []cohort{regulars}, lists: 1, lengths: sampleLength},
		"mostly exited":         {cohorts: []cohort{{200_000 / scale, 2}, {100, 1}}, lengths: sampleLength, scanned: true},
		"regulars, then a mass": {cohorts: []cohort{regulars, {60_000 / scale, 1}}, lengths: sampleLength, scanned: true},
		"no count":              {cohorts: []cohort{regulars}, countErr: nats.ErrTimeout, lengths: sampleLength, scanned: true},
		"in too many files":     {cohorts: slices.Repeat([]cohort{{1, 11}}, 10_000/scale), scattered: true, lists: 1, lengths: sampleLength, scanned: true},
		"a short history":       {cohorts: []cohort{{50, 5}}, scanned: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			members := s.storeCohorts("vip", tt.cohorts...)
			s.storeCohorts("other", cohort{listedMax / scale, 1})
			progress := new(Progress)
			s.ctx = WithProgress(s.ctx, progress)
			r := s.open(vip)
			r.listedMax /= scale
			r.CountMembers = func(context.Context) (int, error) { return len(members), tt.countErr }
			if tt.scattered {
				r.layout.perFile = 22
			}
			first, requests, change := r.consumer, s.watchInfoRequests(), s.enter("new")
			s.wantLoad(r, members...)
			lists, lengths := requests()
			if scanned := first.delivered > sampleLength; lists != tt.lists || lengths != tt.lengths || scanned != tt.scanned {
				t.Errorf("got %d lists, %d lengths, scanned: %t, want %d, %d, %t", lists, lengths, scanned, tt.lists, tt.lengths, tt.scanned)
			}
			if progress.Percent() != 100 || !progress.Done() {
				t.Errorf("got %d%%, done: %t, want 100%% and done", progress.Percent(), progress.Done())
			}
			s.wantFollow(r, change)
		})
	}
}

func TestLoadBridgesAChangedValueOnRequest(t *testing.T) {
	t.Parallel()
	const changed = exitPrefix + `,"cause":"changed"}`
	s := newSite(t)
	ann := s.enter("ann")
	s.store("transitions.vip.ann", changed)
	s.enter("ben")
	s.store("transitions.vip.ben", exitPrefix+`,"data":{"cause":"changed"},"cause":"event"}`)
	s.enter("cy")
	s.store("transitions.vip.cy", changed)
	cy := s.enter("cy")
	for _, files := range []int{0, 3} { // by a scan, and then by the records
		s.fill(files)
		s.wantLoad(s.open(vip), cy)
		r := s.open(vip)
		r.BridgeChanges = true
		s.wantLoad(r, ann, cy)
	}
}

func TestEntriesHaveAMemberWhoseRecordIsTrimmedMeanwhile(t *testing.T) {
	t.Parallel()
	const changed = exitPrefix + `,"cause":"changed"}`
	s := newSite(t)
	ben, ann := s.enter("ben"), s.enter("ann")
	for _, files := range []int{0, 3} { // by a scan, and then by the records
		s.fill(files)
		r := s.open(vip)
		r.BridgeChanges = true
		trimmed := []uint64{ann, s.store("transitions.vip.ann", changed)}
		ann = s.enter("ann")
		for _, seq := range trimmed {
			testutil.Must(t, s.stream.DeleteMsg(s.ctx, seq))
		}
		entries, err := r.Entries(s.ctx)
		testutil.Must(t, err)
		var got []uint64
		for _, m := range entries {
			got = append(got, m.Seq)
		}
		slices.Sort(got)
		if want := []uint64{ben, ann}; !slices.Equal(got, want) {
			t.Errorf("after %d more files: got the entries %v, want %v", files, got, want)
		}
	}
}
