package doctor

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

// statusTimeout bounds the query for the nodes' status.
const statusTimeout = 3 * time.Second

// inexactFindings returns a warning for each definition of which the nodes report inexact results. It returns none if
// they do not respond, which the check "members" reports.
func inexactFindings(ctx context.Context, nc *nats.Conn) (found []finding) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var status struct {
		Partitions []struct {
			Inexact []membership.AudienceKey `json:"inexact"`
		} `json:"partitions"`
	}
	response, err := nc.RequestWithContext(ctx, subject.RequestStatus, nil)
	if err != nil || json.Unmarshal(response.Data, &status) != nil {
		return nil
	}
	var keys []membership.AudienceKey
	for _, p := range status.Partitions {
		keys = append(keys, p.Inexact...)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		f := bus.Finding{
			Severity: bus.Warning, Check: checkDefinitions, About: string(key),
			Found:  "it had inexact results within the last day, because events of a user or entity were dropped at a limit",
			Remedy: "count fewer events, or use a window that stays exact (docs/reference/limits.md#large-counts-and-sums)",
		}
		found = append(found, finding{f, []control.Ref{control.RefOf(key)}})
	}
	return found
}
