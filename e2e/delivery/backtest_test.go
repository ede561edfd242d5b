package delivery

import (
	"net/http"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestBacktestCountsTheMessagesThatACampaignWithAHoldoutSent(t *testing.T) {
	t.Parallel()
	const rule = "{audience: cart, when: {event: cart, within: 7d}, holdout: {percent: 50, new_entries_only: true}, goal: {event: order, within: 7d}}"
	users := []string{"ann", "ben", "cid", "dan", "eve", "fay", "gus", "hal"}
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+"- %s\n- {destination: cart, audience: cart, channel: email}", r.URL, "", rule)
	since := time.Now().Add(-time.Minute).UnixMilli()
	s.subscribe(users...)
	s.track("cart", users...)

	messages := 0
	request := map[string]any{"definitions": rule, "channel": "email", "since": since, "until": time.Now().UnixMilli() + 1}
	for partition, partitions := 0, 1; partition < partitions; partition++ {
		request["partition"] = partition
		f, err := node.Ask[recorded.Forecast](t.Context(), s.client.Conn(), subject.RequestPreview, request, time.Minute)
		testutil.Must(s, err)
		partitions = f.Of
		messages += f.Past.Sends.Messages
	}
	if messages == 0 || messages >= len(users) {
		t.Fatalf("messages for %d users, of whom half are held out: got %d, want some but not all", len(users), messages)
	}
	s.await("cart", func(s *destination.Status) bool { return s.Delivered == uint64(messages) && s.Pending == 0 })
}
