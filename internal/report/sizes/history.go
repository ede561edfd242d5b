package sizes

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/membership"
)

// History is an audience over time, with a point for every period since recording began.
type History struct {
	Audience membership.AudienceKey `json:"audience"`
	Step     int64                  `json:"step" doc:"length of a period in milliseconds: an hour for up to 7 days, else a UTC day"`
	Before   uint64                 `json:"before" doc:"members before the first period"`
	Points   []Point                `json:"points" nullable:"false" doc:"oldest first; the last period is still running"`
	Total    Moves                  `json:"total" doc:"sum over the points"`
	Partial  bool                   `json:"partial,omitempty" doc:"transitions may be missing, because more audiences have had members than are recorded"`
}

// Read returns the last days of an audience, at most 90, up to and including now.
func Read(ctx context.Context, conn *bus.Conn, key membership.AudienceKey, days int, now time.Time) (*History, error) {
	// The head comes first: an hour that is archived in between is then in both, not in neither.
	h, a := head{Since: now.UnixMilli()}, archive{}
	if _, err := conn.Records(headKind).GetJSON(ctx, headKey, &h); err != nil {
		return nil, err
	}
	if _, err := conn.Records(archiveKind).GetJSON(ctx, string(key), &a); err != nil {
		return nil, err
	}
	t := h.Audiences[key]
	if t != nil && t.changed() {
		a.add(Point{h.Hour, t.size, t.hour})
	}
	out := a.history(h.Since, max(now.UnixMilli(), a.Through), min(int64(days)*day, keptFor))
	out.Audience = key
	if t != nil {
		out.Partial = t.partial
	} else {
		out.Partial = h.Overflow
	}
	return out, nil
}

// history spreads the points over the periods of the given length of time, leaving out those before since.
func (a *archive) history(since, now, length int64) *History {
	out := &History{Step: day, Before: a.Before, Points: []Point{}}
	if length <= hourlyFor {
		out.Step = hour
	}
	last := floor(now, out.Step)
	first := min(last, max(last-length+out.Step, floor(since, out.Step)))
	rest := a.Points
	for ; len(rest) > 0 && rest[0].At < first; rest = rest[1:] {
		out.Before = rest[0].Size
	}
	for at, size := first, out.Before; at <= last; at += out.Step {
		var moves Moves
		for ; len(rest) > 0 && rest[0].At < at+out.Step; rest = rest[1:] {
			size = rest[0].Size
			moves.add(rest[0].Moves)
		}
		out.Points = append(out.Points, Point{at, size, moves})
		out.Total.add(moves)
	}
	if p := out.Points[0]; first <= since { // an upgraded installation had members before recording began
		out.Before = p.Size + p.Exited - min(p.Size+p.Exited, p.Entered)
	}
	return out
}

// Totals returns each recorded audience's transitions since recording began. They never decrease,
// unless the audience is deleted.
func Totals(ctx context.Context, conn *bus.Conn) (map[membership.AudienceKey]Moves, error) {
	var h head
	_, err := conn.Records(headKind).GetJSON(ctx, headKey, &h)
	totals := make(map[membership.AudienceKey]Moves, len(h.Audiences))
	for key, t := range h.Audiences {
		totals[key] = t.total
	}
	return totals, err
}
