package measure

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
)

// TestReadSkipsDiscardedMeasurement reports before any snapshot has reached the edits.
func TestReadSkipsDiscardedMeasurement(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.put("ann", s.snapshot("ann", "Checkout Started"))
	s.flush()
	for _, step := range []struct {
		text     string
		enrolled int
	}{
		{strings.Replace(stored, "1d", "2d", 1), 1},
		{strings.Replace(stored, "7d", "8d", 1), 0},
		{stored, 0},
		{strings.Replace(stored, "1d", "3d", 1), 0},
	} {
		if _, err := s.conn.Definitions().Apply(t.Context(), parse(t, step.text), bus.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
		r, err := readReport(t.Context(), s.conn, "checkout", nil)
		if err != nil || r.Treated.Enrolled+r.HeldOut.Enrolled != step.enrolled {
			t.Errorf("%s\ngot %+v, %v; want %d enrolled", step.text, r, err, step.enrolled)
		}
	}
}
