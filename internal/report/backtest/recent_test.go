package backtest

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

func TestASampleProvesNoAbsence(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("a.yaml", []byte(`
audience: a
when:
  any:
    - {event: Cancelled}
    - {event: Viewd}
    - {event: Viewed, where: {colour: red}}
    - {event: Viewed, where: {size: 1, price: 2}}
    - {event: Viewed, where: {price: {gte: 1}}}`))
	testutil.Must(t, err)
	set, err := rules.Compile(0, nil)
	testutil.Must(t, err)
	s := set.Sightings(defs)
	for _, properties := range []string{`{"size":1,"price":"free"}`, `{"size":2,"price":2}`} {
		body := []byte(`{"userId":"u","event":"Viewed","properties":` + properties + `}`)
		testutil.Must(t, sight(s, set, dryrun.Message{Kind: rules.EventInput, Body: body}, 1000, nil))
	}
	all := s.Findings()
	var got []string
	for _, d := range withoutAbsences(all) {
		got = append(got, d.Message)
	}
	want := []string{
		"a sample of the log has a similar name, but not this one",
		"price of event Viewed: 1 of 2 recorded values cannot be compared because they are not numbers or dates",
	}
	if len(all) != 5 || !slices.Equal(got, want) {
		t.Errorf("got %q of\n%v\nwant %q of five", got, all, want)
	}
}
