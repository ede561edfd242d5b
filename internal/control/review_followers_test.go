package control

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestChangesOfAnOriginalNameItsCampaign(t *testing.T) {
	t.Parallel()
	const carry = "carry: {plan: {trait: plan}}\n"
	const offer = "audience: offer\nfollow: true\nwhen: {audience: buyers}\n"
	f := install(t)
	f.expect(f.request(buyers+carry, offer+carry), "buyers added 1", "offer added 1")
	for text, want := range map[string]bool{
		buyers:                          true,
		buyers + carry + "linger: 1m\n": false,
		buyers + "---\n" + offer:        false,
	} {
		plan, err := f.plan(t.Context(), f.request(text))
		testutil.Must(t, err)
		review, err := f.Review(t.Context(), plan)
		testutil.Must(t, err)
		if got := strings.Contains(review.Warnings.Error(), "the campaign offer"); got != want {
			t.Errorf("%s: got the warnings %q, want one about the campaign: %t", text, review.Warnings, want)
		}
	}
	_, err := f.Apply(t.Context(), ann(), &Request{Delete: []Ref{RefOf("buyers")}})
	if err == nil || !strings.Contains(err.Error(), "the campaign offer") {
		t.Errorf("deleting the original: got %v, want a refusal that names the campaign", err)
	}
}
