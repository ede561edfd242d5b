package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
)

// TestBacktestHoldout checks that a backtest holds out the same users as the impact preview.
func TestBacktestHoldout(t *testing.T) {
	t.Parallel()
	const (
		users = 60
		plain = "audience: carts\nwhen: {event: Product Added, within: 1d}\n"
		live  = plain + "holdout: {percent: 50}\n"
	)
	n := startForTest(t, func(c *Config) {
		c.Audiences, c.Installation = definitions(t, live), bus.Installation{Partitions: 1}
	})
	nc := connect(t, n)
	since := time.Now().UnixMilli() - 1000
	for i := range users {
		if _, err := nc.Request(fmt.Sprintf("events.u%d", i), fmt.Appendf(nil, `{"userId": "u%d", "event": "Product Added"}`, i), waitMax); err != nil {
			t.Fatal(err)
		}
	}
	until := time.Now().UnixMilli() + 1
	for _, draft := range []string{live, plain, strings.Replace(live, "50", "50, salt: again", 1), strings.Replace(live, "1d", "2d", 1)} {
		request := previewRequest{Draft: Draft{Definitions: draft}}
		preview, err := ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, lookPatience())
		if err != nil {
			t.Fatal(err)
		}
		want := preview.Audiences["carts"]
		if want.Members == 0 || want.Members == users {
			t.Fatalf("%d of %d users are treated", want.Members, users)
		}
		request.Since, request.Until = since, until
		backtest, err := ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, lookPatience())
		if err != nil {
			t.Fatal(err)
		}
		people := recorded.Pair{Without: want.Members, With: want.Members + want.Enter - want.Leave}
		if got := backtest.Past; got.People != people || got.Entered != want.Enter || got.LeftOut != want.Leave {
			t.Errorf("%sbacktest: %+v, %d enter, %d leave; preview: %+v", draft, got.People, got.Entered, got.LeftOut, want)
		}
	}
}
