package destination

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// devices sends a part to each word of the user's key.
type devices struct{ *rig }

func (devices) Encode(id string, t *usher.Transition) (preset.Item, error) {
	item := preset.Item{ID: id}
	if t.Key == "nobody" {
		return item, fmt.Errorf("%w: no token", preset.ErrNoAddress)
	}
	for device := range strings.SplitSeq(string(t.Key), "+") {
		item.Parts = append(item.Parts, preset.Part{Address: device, Body: []byte(device)})
	}
	return item, nil
}

func (d devices) Write(ctx context.Context, batch []preset.Item) preset.Result {
	result := d.rig.Write(ctx, batch)
	if result.Status == http.StatusNotFound {
		result.Unregistered, result.Err = true, errors.New("UNREGISTERED")
	}
	return result
}

// newDevicesRig has a receiver that responds by the name of the device.
func newDevicesRig(t *testing.T) *rig {
	t.Helper()
	seen := map[string]int{}
	r := newRig(t, storedConfig(preset.Config{Mode: preset.Trigger, Attempts: 3}), preset.Limits{}, func(items []string) int {
		switch seen[items[0]]++; {
		case items[0] == "down", items[0] == "flaky" && seen["flaky"] < 3:
			return http.StatusServiceUnavailable
		case items[0] == "busy" && seen["busy"] < 2:
			return http.StatusTooManyRequests
		case strings.HasPrefix(items[0], "gone"):
			return http.StatusNotFound
		case items[0] == "invalid":
			return http.StatusBadRequest
		}
		return http.StatusOK
	})
	r.scheduler.mu.Lock()
	defer r.scheduler.mu.Unlock()
	r.sender = devices{r}
	return r
}

func TestSeveralAddresses(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]struct{ atOnce, inAll, ending string }{
		"phone+tablet":  {"phone tablet", "phone tablet", "delivered"},
		"phone+flaky":   {"phone", "phone flaky", "delivered"},
		"flaky+phone":   {"phone", "phone flaky", "delivered"},
		"busy+phone":    {"phone", "phone busy", "delivered"},
		"down+phone":    {"phone", "phone", "delivered"},
		"gone+phone":    {"phone", "phone", "delivered"},
		"phone+invalid": {"phone", "phone", "delivered"},
		"invalid+gone":  {"", "", "dead letter"},
		"gone+down":     {"", "", "dead letter"},
		"gone1+gone2":   {"", "", "unregistered"},
		"nobody":        {"", "", "no_address"},
	} {
		t.Run(key, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := newDevicesRig(t)
				r.toggle(key)
				pass(100 * time.Millisecond)
				_, atOnce := r.seen()
				pass(time.Hour)
				_, inAll := r.seen()
				counts := r.tally.snapshot()
				endings := map[string]uint64{"delivered": counts.Delivered, "dead letter": counts.DeadLettered}
				for skip, n := range counts.Skipped {
					endings[string(skip)] = n
				}
				wantEndings := map[string]uint64{"delivered": 0, "dead letter": 0}
				wantEndings[want.ending] = 1
				if strings.Join(atOnce, " ") != want.atOnce || strings.Join(inAll, " ") != want.inAll || !reflect.DeepEqual(endings, wantEndings) {
					t.Errorf("got %v, then %v, and %v; want %+v", atOnce, inAll, endings, want)
				}
			})
		})
	}
}

func TestExitEndsRetriesOfOneAddress(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newDevicesRig(t)
		r.toggle("phone+flaky")
		pass(100 * time.Millisecond)
		r.toggle("phone+flaky")
		pass(time.Hour)
		if requests, _ := r.seen(); requests != 2 || r.tally.snapshot().Delivered != 1 {
			t.Errorf("got %d requests and %+v, want 2 and a delivery", requests, r.tally.snapshot())
		}
	})
}
