package history

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// The records, in the definitions bucket.
const (
	recordKind    = "history"
	logKey        = "log"
	conditionsKey = "conditions"
)

// retentionsMax bounds the changes of retention that are remembered.
const retentionsMax = 256

// logRecord says how far back the event log reached at any time. Times are Unix milliseconds.
type logRecord struct {
	Started    int64       `json:"started"`
	Retentions []retention `json:"retentions"` // oldest first
}

type retention struct {
	From int64 `json:"from"`
	Keep int64 `json:"keep"`
}

// NoteRetention records the retention with which a node starts and, the first time, when
// the installation began. Zero is the default retention.
func NoteRetention(ctx context.Context, conn *bus.Conn, keep time.Duration) error {
	keep = cmp.Or(keep, bus.KeepDefault)
	for {
		log, revision, err := readLog(ctx, conn)
		if err != nil {
			return err
		}
		if n := len(log.Retentions); n > 0 && log.Retentions[n-1].Keep == keep.Milliseconds() {
			return nil
		}
		log.Retentions = append(log.Retentions, retention{conn.Now().UnixMilli(), keep.Milliseconds()})
		log.Retentions = log.Retentions[max(0, len(log.Retentions)-retentionsMax):]
		if err := swap(ctx, conn, logKey, log, revision); !errors.Is(err, bus.ErrRecordChanged) {
			return err
		}
	}
}

// Retentions returns the retentions with which nodes have started.
func Retentions(ctx context.Context, conn *bus.Conn) (all []time.Duration, err error) {
	log, _, err := readLog(ctx, conn)
	for _, r := range log.Retentions {
		all = append(all, time.Duration(r.Keep)*time.Millisecond)
	}
	return all, err
}

func readLog(ctx context.Context, conn *bus.Conn) (*logRecord, uint64, error) {
	log := &logRecord{}
	record, err := conn.Records(recordKind).GetJSON(ctx, logKey, log)
	if err != nil || log.Started != 0 {
		return log, record.Revision, err
	}
	started, err := conn.Installed(ctx)
	log.Started = started.UnixMilli()
	return log, record.Revision, err
}

// begins returns the start of the log that a backfill at an instant could rely on. Before
// the first recorded retention, that one is assumed.
func (l *logRecord) begins(at int64) int64 {
	begins, keep := l.Started, bus.KeepDefault.Milliseconds()
	for i, r := range l.Retentions {
		if i > 0 && r.From > at {
			break
		}
		if i > 0 {
			begins = max(begins, r.From-keep) // a longer retention brings nothing back
		}
		keep = r.Keep
	}
	return max(begins, at-keep)
}

// recordMax leaves room for headers within the smallest supported NATS message.
const recordMax = 900 << 10

var errTooLarge = errors.New("there are too many conditions to record their history")

func swap(ctx context.Context, conn *bus.Conn, key string, value any, revision uint64) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if len(data) > recordMax {
		return errTooLarge
	}
	_, err = conn.Records(recordKind).Swap(ctx, key, data, revision)
	return err
}
