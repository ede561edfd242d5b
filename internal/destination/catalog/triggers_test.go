package catalog

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestTriggerAudiencesLeavesOutThoseOfMirrors(t *testing.T) {
	t.Parallel()
	var audiences []string
	for _, key := range []string{"blocked", "mirrored", "required", "unused"} {
		audiences = append(audiences, "{audience: "+key+", "+vipRule+"}")
	}
	r := newTimingRig(t, audiences...)
	r.store(channelWith("exclude: blocked"), mailCampaign("sale", vipRule),
		"{destination: hook, audience: sale, mode: trigger, require: required, url: 'https://hook.example'}",
		"{destination: crm, audience: mirrored, url: 'https://crm.example'}")
	expect := func(want ...usher.AudienceKey) {
		t.Helper()
		got, err := TriggerAudiences(t.Context(), r.Service, r.dryRun(audiences...).Documents.Definitions)
		testutil.Must(t, err)
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("blocked", "required", "sale")
	r.store("{destination: all, mode: trigger, url: 'https://hook.example'}")
	expect("blocked", "mirrored", "required", "sale", "unused")
}
