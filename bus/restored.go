package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
)

// The names by which a restore and the destinations recognize each other's consumers.
const (
	// DestinationKey is in the metadata of every destination's consumer.
	DestinationKey = "usher_delivery"
	// StoredDestinationPrefix begins the name of a stored destination's consumer.
	StoredDestinationPrefix = "_"
	// RestoredKey marks a webhook's consumer in its metadata, because a subscriber cannot
	// read records. The webhook removes it when it is resumed.
	RestoredKey = "usher_restored"
)

const (
	restoreRecords, lastRestoreKey = "restore", "last"
	destinationRecords             = "resource-destination"
)

// LastRestore is the latest restore of an installation. The zero value means none.
type LastRestore struct {
	At time.Time `json:"at"`
	// Revision orders the restore among the records of the definitions bucket.
	Revision uint64 `json:"-"`
}

// PauseTriggers records a restore, which pauses the destinations in trigger mode: a backup does not know
// which users have been messaged since. No node may be running. The time of the backup guards against a local
// clock that is behind.
func (r *Restoration) PauseTriggers(ctx context.Context, backup time.Time) error {
	last := LastRestore{At: time.Now().UTC()}
	if backup.After(last.At) {
		last.At = backup
	}
	destinations, err := r.conn.Records(destinationRecords).Latest(ctx)
	if err == nil && destinations > 0 {
		data, _ := json.Marshal(last) // it has no value that can fail
		err = r.conn.Records(restoreRecords).Put(ctx, lastRestoreKey, data)
	}
	if err == nil {
		err = r.markWebhooks(ctx, last.At)
	}
	if err != nil {
		return fmt.Errorf("pause the triggers: %w", err)
	}
	return nil
}

func (r *Restoration) markWebhooks(ctx context.Context, at time.Time) error {
	consumers, err := r.conn.Durables(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	for _, c := range consumers {
		if c.Config.Metadata[DestinationKey] == "" || strings.HasPrefix(c.Name, StoredDestinationPrefix) {
			continue
		}
		c.Config.Metadata[RestoredKey] = at.Format(time.RFC3339)
		err := r.retry(ctx, "update consumer "+c.Name, func() error {
			_, err := r.conn.js.UpdateConsumer(ctx, subject.StreamTransitions, c.Config)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Last returns the latest restore that found a stored destination.
func (r *Restoration) Last(ctx context.Context) (last LastRestore, err error) {
	record, err := r.conn.Records(restoreRecords).Get(ctx, lastRestoreKey)
	if err == nil && record.Data != nil {
		last.Revision, err = record.Revision, json.Unmarshal(record.Data, &last)
	}
	if err != nil {
		return last, fmt.Errorf("read whether the installation was restored: %w", err)
	}
	return last, nil
}
