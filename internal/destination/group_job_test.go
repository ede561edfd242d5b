package destination

import (
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestOnlyAPauseTakesJobsBack(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newNodeJobs().of("mailer")
		hung, _ := g.begin(g.currentTenure(), runningJob{Seq: 1, Key: "ann"})
		g.stepDown()
		pass(time.Hour)
		if hung.Err() != nil {
			t.Fatal("another node's claim has ended the job")
		}
		g.takeBackAll(takeBackAfter)
		late, _ := g.begin(g.currentTenure(), runningJob{Seq: 2, Key: "bob"}) // the term has yet to stop
		redriven, _ := g.begin(g.currentTenure(), runningJob{Seq: 3, Key: "cy", Redrive: true})
		pass(takeBackAfter - time.Second)
		if hung.Err() != nil || late.Err() != nil {
			t.Errorf("before 30 s: got %v, and %v for a late job; want both running", hung.Err(), late.Err())
		}
		pass(time.Second)
		if hung.Err() == nil || late.Err() == nil || redriven.Err() != nil {
			t.Errorf("after 30 s: got %v, %v for a late job and %v for a redrive's; want only the last running",
				hung.Err(), late.Err(), redriven.Err())
		}
	})
}

func TestResumeKeepsRunningJobs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := &runner{Service: &Service{jobs: newNodeJobs()}}
		running := &stored{Config: storedConfig(preset.Config{Name: "mailer", To: preset.Workers})}
		paused := *running
		paused.channelState.Paused = true
		g := r.jobs.of(running.generation())
		long, _ := g.begin(g.currentTenure(), runningJob{Seq: 1, Key: "ann"})
		r.limitJobs(&paused)
		r.limitJobs(&paused) // as after an edit
		pass(2 * time.Second)
		r.limitJobs(running)
		resumed, _ := g.begin(g.currentTenure(), runningJob{Seq: 2, Key: "bob"})
		pass(time.Hour)
		if long.Err() != nil || resumed.Err() != nil {
			t.Fatalf("after a pause of 2 s: got %v, and %v for a later job; want both running", long.Err(), resumed.Err())
		}
		r.limitJobs(&paused)
		pass(takeBackAfter)
		if long.Err() == nil {
			t.Error("a second pause has not taken the job back")
		}
	})
}

func TestClaimStopsOtherNodesFromBeginningJobs(t *testing.T) {
	t.Parallel()
	s := &Service{id: "old", jobs: newNodeJobs(), self: func() string { return "a" }}
	g := s.jobs.of("mailer")
	tenure := g.currentTenure()
	ann, bob := runningJob{Seq: 1, Key: "ann"}, runningJob{Seq: 2, Key: "bob"}
	g.begin(tenure, ann)
	if _, ok := g.begin(tenure, runningJob{Seq: 3, Key: "ann"}); ok {
		t.Error("a user got two jobs")
	}
	s.describeJobs(&jobsRequest{Service: "new", Group: "mailer"})
	s.describeJobs(&jobsRequest{Service: "old", Group: "mailer", Claim: "consumer"})
	if _, ok := g.begin(tenure, bob); !ok {
		t.Fatal("a request for results, or the node's own claim, has stopped it")
	}
	g.end(&record{seq: bob.Seq, summary: summary{Key: bob.Key}}, jobResult{Settled: true})

	got := s.describeJobs(&jobsRequest{Service: "new", Group: "mailer", Claim: "consumer", Sequences: []uint64{1, 2}})
	if !slices.Equal(got.Running, []runningJob{ann}) || len(got.Results) != 1 || !got.Results[bob.Seq].Settled {
		t.Errorf("got %+v, want ann running and bob settled", got)
	}
	if _, ok := g.begin(tenure, runningJob{Seq: 4, Key: "cy"}); ok {
		t.Error("a job began after another node's claim")
	}
}

func TestJobOfASilentNodeIsRepeated(t *testing.T) {
	t.Parallel()
	began := time.Now()
	j := &earlierJob{runningJob: runningJob{Seq: 1, Key: "ann"}, heard: began}
	for _, c := range []struct {
		after    time.Duration
		response *jobsResponse
		ended    bool
	}{
		{time.Hour, &jobsResponse{Running: []runningJob{j.runningJob}}, false},
		{time.Hour + silenceMax, nil, false},
		{time.Hour + silenceMax + time.Second, nil, true},
	} {
		if result, ended := j.resultIn(c.response, began.Add(c.after)); ended != c.ended || result.Settled {
			t.Errorf("after %v: got %+v and ended %t, want it unsettled and ended %t", c.after, result, ended, c.ended)
		}
	}
}

func TestRedriveAllWaitsForBusyWorkers(t *testing.T) {
	t.Parallel()
	busy := Redriven{Untried: 1, Running: 1}
	for _, c := range []struct {
		name   string
		rounds []Redriven
		want   string
	}{
		{"a slow handler", []Redriven{busy, busy, {Sent: 1}}, ""},
		{"a hung handler", []Redriven{busy, busy, busy}, ", 1 still running"},
		{"no worker", []Redriven{{Untried: 2}}, ", 2 not tried"},
	} {
		rounds := c.rounds
		total, err := RedriveAll(func([]uint64) (*RedriveRound, error) { return &RedriveRound{Redriven: shift(&rounds)}, nil })
		if err != nil || len(rounds) > 0 || total.Unsent() != c.want {
			t.Errorf("%s: got %q and %v with %d rounds left, want %q after the last", c.name, total.Unsent(), err, len(rounds), c.want)
		}
	}
}

func TestRedriveAllNamesEveryFailureOfEarlierRounds(t *testing.T) {
	t.Parallel()
	unfinished := Redriven{Sent: 1, Untried: 1}
	rounds := []RedriveRound{{unfinished, []uint64{7}}, {unfinished, []uint64{7, 3}}, {unfinished, nil}, {}}
	var got []uint64
	_, err := RedriveAll(func(tried []uint64) (*RedriveRound, error) {
		got = tried
		return new(shift(&rounds)), nil
	})
	if want := []uint64{3, 7}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v in the last round, and %v; want %v", got, err, want)
	}
}

func TestRedriveAllContinuesAfterARoundOfFailures(t *testing.T) {
	t.Parallel()
	failing := RedriveRound{Redriven{Failed: 1, Untried: 2}, []uint64{7}}
	for name, c := range map[string]struct {
		rounds []RedriveRound
		sent   int
	}{
		"the next round gets further": {[]RedriveRound{failing, {Redriven: Redriven{Sent: 2, Failed: 1}}}, 2},
		"it tries nothing new":        {[]RedriveRound{failing, failing}, 0},
	} {
		total, err := RedriveAll(func([]uint64) (*RedriveRound, error) { return new(shift(&c.rounds)), nil })
		if err != nil || total.Sent != c.sent || len(c.rounds) > 0 {
			t.Errorf("%s: got %+v and %v with %d rounds left, want %d sent", name, total, err, len(c.rounds), c.sent)
		}
	}
}
