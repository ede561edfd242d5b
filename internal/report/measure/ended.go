package measure

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/membership"
)

// endedKind is the kind of the records AUDIENCE_REVISION, each the last report of a measurement.
const endedKind = "lift"

// SaveEnded stores the report of a measurement that the change after a revision is about to end.
func SaveEnded(ctx context.Context, conn *bus.Conn, key membership.AudienceKey, revision uint64) (*Report, error) {
	report, err := Read(ctx, conn, key, nil)
	if err != nil {
		return nil, err
	}
	data, err := json.Marshal(report)
	if err != nil {
		return nil, err
	}
	return report, conn.Records(endedKind).Put(ctx, string(key)+"_"+strconv.FormatUint(revision, 10), data)
}

// Ended returns the reports that [SaveEnded] has stored for an audience, oldest first.
func Ended(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (reports []*Report, err error) {
	err = conn.Records(endedKind).Each(ctx, func(name string, data []byte) error {
		if !strings.HasPrefix(name, string(key)+"_") {
			return nil
		}
		report := new(Report)
		if err := json.Unmarshal(data, report); err != nil {
			return fmt.Errorf("read the saved report %s: %w", name, err)
		}
		reports = append(reports, report)
		return nil
	})
	return reports, err
}
