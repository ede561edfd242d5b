package bus

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestTransitionBeyondMaxPayloadLosesItsData(t *testing.T) {
	t.Parallel()
	const most = 60 << 10
	published := membership.Published{N: 1, Transition: membership.Transition{
		Kind: membership.Entered, Audience: "a", Key: "u", Cause: membership.CauseEvent,
		Data: membership.Values{"cart": strings.Repeat("x", most)}, Omitted: []string{"photos"},
	}}
	body := shortenTransition(&published, most)
	var read membership.Published
	err := json.Unmarshal(body, &read)
	if want := []string{"cart", "photos"}; err != nil || len(body) > most || !slices.Equal(read.Omitted, want) {
		t.Errorf("got %d bytes that omit %v, %v; want at most %d that omit %v", len(body), read.Omitted, err, most, want)
	}
}
