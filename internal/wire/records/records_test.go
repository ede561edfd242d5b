package records_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// An entry has the same details whether its owner has just published it, or reads it back.
func TestDetailsOfPublishedAndStoredEntriesAgree(t *testing.T) {
	t.Parallel()
	const at, stored = 1_800_000_000_000, 1_800_000_000_004
	for name, c := range map[string]struct {
		edit func(*membership.Transition)
		want *records.Details
	}{
		"by traits":  {func(*membership.Transition) {}, &records.Details{Stored: stored, Live: true}},
		"imported":   {func(t *membership.Transition) { t.Imported = true }, &records.Details{Stored: stored}},
		"by an edit": {func(t *membership.Transition) { t.Cause = membership.CauseRuleChanged }, &records.Details{Stored: stored}},
		"by an event": {
			func(t *membership.Transition) { t.EventName, t.MessageID, t.ExpiresAt = `"Café" <b>`, "m1", at+9000 },
			&records.Details{Stored: stored, Live: true, Event: `"Café" <b>`, MessageID: "m1", ExpiresAt: at + 9000},
		},
		"a long id": {func(t *membership.Transition) { t.MessageID = strings.Repeat("x", 257) }, nil},
		"a shadow":  {func(t *membership.Transition) { t.Shadow = true }, nil},
		"an entity": {func(t *membership.Transition) { t.Scope = "order" }, nil},
	} {
		entry := membership.Published{N: 1, Transition: membership.Transition{
			Kind: membership.Entered, Audience: "vip", Key: "ann", Cause: membership.CauseTraits,
			Position: membership.Position{At: at, Seq: 3}, ExpiresAt: membership.Never,
		}}
		c.edit(&entry.Transition)
		for _, packed := range []string{records.Pack(&entry.Transition, stored), records.PackJSON(entry.AppendJSON(nil), stored)} {
			if got := records.Unpack(packed, at); !reflect.DeepEqual(got, c.want) {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
		}
	}
}

func TestStoredDetailsStayReadable(t *testing.T) {
	t.Parallel()
	const packed = "\x04\xc3\xa1E\xa2m1\x09"
	want := records.Details{Stored: 104, Live: true, Event: "E", MessageID: "m1", ExpiresAt: 109}
	if got := records.Unpack(packed, 100); got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := records.Unpack(packed[:5], 100); got != nil {
		t.Errorf("got %+v from truncated details, want none", got)
	}
}
