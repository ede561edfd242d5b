package recorded_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// storedViewers returns an installation of two partitions whose users have snapshots.
func storedViewers(t *testing.T) *recorded.Installation {
	t.Helper()
	n := testnode.Start(t, node.Config{Audiences: parsed(t, "{audience: viewers, when: {event: Viewed, within: lifetime}}")})
	view(t, n.Node, 0, people)
	testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), n.Conn().NATS()) })
	n.Restart()
	r, err := recorded.Of(t.Context(), n.Conn())
	testutil.Must(t, err)
	return r
}

func TestOnlyADormantChangeSkipsUsers(t *testing.T) {
	t.Parallel()
	r := storedViewers(t)
	for draft, partial := range map[string]bool{
		"{audience: new, when: {event: 'V*', since: Left, count: 2, within: 1h}}":                     true,
		"{audience: new, when: {all: [{audience: viewers}, {event: 'V*', since: Left, within: 1h}]}}": true,
		"{audience: new, when: {event: 'V*', within: 1h}}":                                            false, // it inherits
		"{audience: new, when: {any: [{audience: viewers}, {event: Liked, within: 1h}]}}":             false,
		"{audience: viewers, when: {event: Viewed, count: 2, within: 1h}}":                            false,
		"{audience: viewers, description: Renamed, when: {event: Viewed, within: lifetime}}":          false,
	} {
		count := func(v *recorded.Preview, err error) *recorded.Forecast {
			testutil.Must(t, err)
			f, err := v.Count(t.Context(), 0)
			testutil.Must(t, err)
			return f
		}
		drafts := parsed(t, draft)
		got, want := count(r.Moves(t.Context(), drafts, false)), count(r.Preview(t.Context(), drafts, false))
		if key := drafts[0].Audience; got.Partial != partial || got.Moves(key) != want.Moves(key) {
			t.Errorf("%s: got %+v, partial %v; want %+v, partial %v", draft, got.Moves(key), got.Partial, want.Moves(key), partial)
		}
	}
}

func TestSlowCountEndsWithAnEstimate(t *testing.T) {
	t.Parallel()
	v, err := storedViewers(t).Moves(t.Context(), parsed(t, "{audience: viewers, when: {event: Liked, within: 1h}}"), false)
	testutil.Must(t, err)
	var got *recorded.Forecast
	report := func(f *recorded.Forecast) { got = f }
	testutil.Must(t, v.Total(t.Context(), time.Nanosecond, v.Count, report))
	if got.Rough || got.Moves("viewers").Leave != people {
		t.Errorf("small installation: got %+v, rough %v; want exactly %d exits", got.Moves("viewers"), got.Rough, people)
	}
	v.TreatAsLarge()
	for counted := range 2 {
		count := func(ctx context.Context, p int) (*recorded.Forecast, error) {
			if p < counted {
				return v.Count(t.Context(), p)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		testutil.Must(t, v.Total(t.Context(), time.Nanosecond, count, report))
		if leave := got.Moves("viewers").Leave; !got.Rough || got.Done != got.Of || leave < people*9/10 || leave > people*11/10 {
			t.Errorf("after %d partitions: got %d exits in %+v, want a final estimate of about %d", counted, leave, got, people)
		}
	}
}

func TestHopelessCountIsNotBegun(t *testing.T) {
	t.Parallel()
	v, err := storedViewers(t).Moves(t.Context(), parsed(t, "{audience: viewers, when: {event: Liked, within: 1h}}"), false)
	testutil.Must(t, err)
	v.TreatAsLarge()
	v.CountPerSecond(1)
	count := func(context.Context, int) (*recorded.Forecast, error) { return nil, errors.New("a count was begun") }
	var got *recorded.Forecast
	testutil.Must(t, v.Total(t.Context(), time.Second, count, func(f *recorded.Forecast) { got = f }))
	if !got.Rough || got.Done != got.Of || got.Moves("viewers").Leave == 0 {
		t.Errorf("got %+v, want a final estimate with exits", got)
	}
}

// A sample of all users would miss the few who are active in a short window.
func TestEstimateCountsAShortWindow(t *testing.T) {
	t.Parallel()
	r := storedViewers(t)
	for within, sampled := range map[string]bool{"10m": false, "7d": true} {
		v, err := r.Moves(t.Context(), parsed(t, "{audience: new, when: {event: 'V*', since: Left, within: "+within+"}}"), false)
		testutil.Must(t, err)
		v.CountUpTo(people / 10)
		f, err := v.Estimate(t.Context(), 0)
		testutil.Must(t, err)
		if got := f.Sampled > 0; got != sampled {
			t.Errorf("within %s: got sampled %v, want %v", within, got, sampled)
		}
	}
}

func TestMemberWhoMustWaitAgainIsCountedOnce(t *testing.T) {
	t.Parallel()
	v, err := storedViewers(t).Preview(t.Context(), parsed(t, "{audience: viewers, when: {held: {event: Viewed, within: lifetime}, for: 1d}}"), false)
	testutil.Must(t, err)
	f, err := v.Count(t.Context(), 0)
	testutil.Must(t, err)
	got := f.Moves("viewers")
	if want := (recorded.Moves{Members: got.Members, Leave: got.Members, Return: got.Members}); got != want || got.Members == 0 {
		t.Errorf("got %+v, want %+v with some members", got, want)
	}
}
