package destination

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestFindingsNameConsumersThatMayLackMembers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy jetstream.DeliverPolicy
		began  string
		want   bus.Severity
	}{
		"of 0.7.0":             {jetstream.DeliverLastPerSubjectPolicy, "900", bus.Warning},
		"of an empty stream":   {jetstream.DeliverLastPerSubjectPolicy, "1", ""},
		"of another client":    {jetstream.DeliverLastPerSubjectPolicy, "", bus.Note},
		"that has the history": {jetstream.DeliverAllPolicy, "900", ""},
	} {
		info := new(jetstream.ConsumerInfo)
		info.Config.DeliverPolicy, info.Config.Metadata = c.policy, map[string]string{beganKey: c.began}
		var got bus.Severity
		for _, f := range clientMemberFindings(info) {
			got = f.Severity
		}
		if got != c.want {
			t.Errorf("a consumer %s: got %q, want %q", name, got, c.want)
		}
	}
	for want, s := range map[string]Status{
		"second mirror": {Kind: KindStored}, "second group": {To: preset.Workers}, "second webhook": {Kind: KindWebhook},
	} {
		s.mayLackMembers = true
		if got := s.memberFindings(); len(got) != 1 || !strings.Contains(got[0].Remedy, want) {
			t.Errorf("got %+v, want the advice to add a %s", got, want)
		}
		s.Mode = preset.Trigger
		if got := s.memberFindings(); len(got) > 0 {
			t.Errorf("a trigger: got %+v, want nothing", got)
		}
	}
}
