package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

var (
	// ErrRestoreIncomplete is returned by [Conn.Install] while a restore is running
	// and after one has failed without a rollback.
	ErrRestoreIncomplete = errors.New("a restore is in progress or did not finish")
	// ErrServerVersion is returned when nats-server is older than Usher supports.
	ErrServerVersion = errors.New("unsupported nats-server version")
)

// restoreMarker is a stream that exists for the duration of a restore. It
// is stored on the servers so that it outlives the restoring process.
const restoreMarker = "USHER_RESTORE"

// markerBytes is the room for the erasure lists in the marker, on an account that requires a limit.
const markerBytes = 64 << 20

// CheckServerVersion checks the server that the connection uses. The error wraps
// [ErrServerVersion].
func (c *Conn) CheckServerVersion() error {
	if version := c.nc.ConnectedServerVersion(); !atLeast(version, majorNeeded, minorNeeded) {
		return fmt.Errorf("%w: %s; upgrade to %d.%d or later", ErrServerVersion, version, majorNeeded, minorNeeded)
	}
	return nil
}

// Restoration holds the operations that keep nodes and producers away from an
// installation while package backup replaces it. They need a node's credentials.
type Restoration struct{ conn *Conn }

// Restoration returns the operations of a restore.
func (c *Conn) Restoration() *Restoration { return &Restoration{conn: c} }

// Check returns an error that wraps [ErrRestoreIncomplete] between Begin and End.
func (r *Restoration) Check(ctx context.Context) error {
	marker, err := r.marker(ctx)
	if err != nil || marker == nil {
		return err
	}
	return fmt.Errorf("%w (%s): wait for it, or run `usher restore FILE` again, with --replace on external servers or into an empty --data directory (docs/backup.md)",
		ErrRestoreIncomplete, marker.Description)
}

// marker returns the configuration of the restore's marker, or nil if there is none.
func (r *Restoration) marker(ctx context.Context) (*jetstream.StreamConfig, error) {
	var marker jetstream.Stream
	err := r.retry(ctx, "check for an unfinished restore", func() (err error) {
		marker, err = r.conn.js.Stream(ctx, restoreMarker)
		return err
	})
	if jsclient.IsMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &marker.CachedInfo().Config, nil
}

// Begin makes nodes refuse to start until End, with note in their error. It remembers the installation's id for
// AssignIdentity. If an earlier restore did not end, its note and its id stay.
func (r *Restoration) Begin(ctx context.Context, note string, replicas int) error {
	id, err := r.replacedID(ctx)
	if err != nil {
		return err
	}
	return r.conn.ensureStreamWithin(ctx, jetstream.StreamConfig{
		Name: restoreMarker, Description: note, Subjects: []string{keptErasures + "*"}, Replicas: replicas, MaxMsgsPerSubject: 1,
		Discard: jetstream.DiscardNew, Metadata: map[string]string{replacedIDKey: id},
	}, markerBytes)
}

// End lets nodes start again.
func (r *Restoration) End(ctx context.Context) error { return r.DeleteStream(ctx, restoreMarker) }

// Clear deletes the installation's streams. That includes streams whose restore failed
// in a cluster: they cannot be looked up, but their names stay taken until deleted.
func (r *Restoration) Clear(ctx context.Context) error {
	existing, err := r.StreamNames(ctx) // waits for a server that is restarting
	if err != nil {
		return err
	}
	for _, name := range PossibleStreams() {
		if !slices.Contains(existing, name) {
			continue
		}
		info, err := r.conn.streamInfo(ctx, name)
		if info == nil && err == nil {
			err = r.DeleteStream(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return r.conn.Uninstall(ctx)
}

// DeleteStream deletes a stream if it exists.
func (r *Restoration) DeleteStream(ctx context.Context, name string) error {
	err := r.retry(ctx, "delete stream "+name, func() error { return r.conn.js.DeleteStream(ctx, name) })
	if jsclient.IsMissing(err) {
		return nil
	}
	return err
}

// StreamNames lists every stream of the account.
func (r *Restoration) StreamNames(ctx context.Context) (names []string, err error) {
	err = r.retry(ctx, "list streams", func() (err error) {
		names, err = r.conn.streamNames(ctx)
		return err
	})
	return names, err
}

// Reserve creates an empty stream that reserves storage, to test whether the
// servers can. The caller deletes it.
func (r *Restoration) Reserve(ctx context.Context, name string, bytes int64, replicas int) error {
	return r.conn.ensureStream(ctx, jetstream.StreamConfig{Name: name, Subjects: r.PausedSubjects(name), MaxBytes: bytes, Replicas: replicas})
}

// PausedSubjects returns subjects for a stream that nobody publishes to.
func (*Restoration) PausedSubjects(stream string) []string {
	return []string{"usher.restore.paused." + stream}
}

// PauseLogs detaches the logs from their subjects. Producers then get no
// acknowledgement, so no acknowledged event is missing from a copy made afterwards.
// ResumeLogs undoes it, and so does the start of a node.
func (r *Restoration) PauseLogs(ctx context.Context) error {
	return r.moveLogs(ctx, func(live, paused []string) (from, to []string) { return live, paused })
}

// ResumeLogs attaches paused logs to their subjects.
func (r *Restoration) ResumeLogs(ctx context.Context) error {
	return r.moveLogs(ctx, func(live, paused []string) (from, to []string) { return paused, live })
}

func (r *Restoration) moveLogs(ctx context.Context, direction func(live, paused []string) (from, to []string)) error {
	existing, err := r.StreamNames(ctx)
	if err != nil {
		return err
	}
	for p := range subject.PartitionsMax {
		name := subject.LogStream(p)
		if !slices.Contains(existing, name) {
			continue
		}
		from, to := direction([]string{subject.LogAll(p)}, r.PausedSubjects(name))
		err := r.retry(ctx, "change the subjects of "+name, func() error {
			s, err := r.conn.js.Stream(ctx, name)
			if err != nil || !slices.Equal(s.CachedInfo().Config.Subjects, from) {
				return err
			}
			config := s.CachedInfo().Config
			config.Subjects = to
			_, err = r.conn.js.UpdateStream(ctx, config)
			return err
		})
		if err != nil && !jsclient.IsMissing(err) {
			return err
		}
	}
	return nil
}

// CreateClusterBuckets creates the buckets of nodes and partition owners, which no
// backup contains.
func (r *Restoration) CreateClusterBuckets(ctx context.Context, replicas int) error {
	if err := r.conn.ensureStreamWithin(ctx, membersConfig(replicas), smallBucketBytes); err != nil {
		return err
	}
	return r.conn.ensureStreamWithin(ctx, partitionsConfig(replicas), smallBucketBytes)
}

func (r *Restoration) retry(ctx context.Context, what string, try func() error) error {
	if err := r.conn.retry(ctx, r.conn.cfg.Patience, what, try); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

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
	// recordPausesEvaluation is the only evaluation version in which the record of a restore pauses triggers.
	recordPausesEvaluation = 17
)

// LastRestore is the latest restore of an installation. The zero value means none.
type LastRestore struct {
	At time.Time `json:"at"`
	// Revision orders the restore among the records of the definitions bucket.
	Revision uint64 `json:"-"`
}

// PauseTriggers records a restore and pauses every destination, mirrors included: a backup does not know
// which users have been messaged or have left since. No node may be running. The time of the backup guards
// against a local clock that is behind.
func (r *Restoration) PauseTriggers(ctx context.Context, backup time.Time) error {
	last := LastRestore{At: time.Now().UTC()}
	if backup.After(last.At) {
		last.At = backup
	}
	paused, err := r.pauseStored(ctx, last.At, func(*storedDestination) bool { return true })
	if err == nil && paused > 0 {
		data, _ := json.Marshal(last) // it has no value that can fail
		err = r.conn.Records(restoreRecords).Put(ctx, lastRestoreKey, data)
	}
	if err == nil {
		err = r.markWebhooks(ctx, last.At)
	}
	if err != nil {
		return fmt.Errorf("pause the destinations: %w", err)
	}
	return nil
}

// storedDestination is the part of a destination's record that a pause depends on.
type storedDestination struct {
	Created time.Time
	Deleted bool
	Spec    struct{ Mode string }

	switched uint64 // the revision of its switch
}

// pauseStored sets the switches of the selected destinations, and returns their number.
func (r *Restoration) pauseStored(ctx context.Context, at time.Time, selected func(*storedDestination) bool) (paused int, err error) {
	switches := r.conn.Records(pause.Records)
	err = r.conn.Records(destinationRecords).Each(ctx, func(name string, data []byte) error {
		var before pause.Switch
		record, err := switches.GetJSON(ctx, name, &before)
		if err != nil {
			return err
		}
		d := storedDestination{switched: record.Revision}
		if err := json.Unmarshal(data, &d); err != nil || d.Deleted || !selected(&d) {
			return err
		}
		next := pause.Switch{Created: d.Created, Paused: true, Restored: true, At: at}
		if before.Created.Equal(d.Created) {
			next.SkipUntil = before.SkipUntil
		}
		paused++
		_, err = switches.SwapJSON(ctx, name, next, record.Revision)
		if errors.Is(err, ErrRecordChanged) { // by an operator, or by another node that converts the same pause
			return nil
		}
		return err
	})
	return paused, err
}

// convertPauses sets the switches of the triggers that a build of the given evaluation version kept paused
// by the record of a restore alone. It is idempotent.
func (r *Restoration) convertPauses(ctx context.Context, evaluation int) error {
	last, err := r.Last(ctx)
	if err != nil || evaluation != recordPausesEvaluation {
		return err
	}
	_, err = r.pauseStored(ctx, last.At, func(d *storedDestination) bool {
		return d.Spec.Mode == "trigger" && d.switched < last.Revision && !d.Created.After(last.At)
	})
	return err
}

// markWebhooks also sets the state in each webhook's report, which a runner that ignores the mark overwrites.
// A webhook of 0.1.0 has no report, and looks like a consumer of the Go SDK. So those get the mark too, and ignore it.
func (r *Restoration) markWebhooks(ctx context.Context, at time.Time) error {
	consumers, err := r.conn.Durables(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	for _, c := range consumers {
		var report map[string]json.RawMessage
		_ = json.Unmarshal([]byte(c.Config.Metadata[DestinationKey]), &report) // other consumers have none
		mayBeWebhook := report != nil || c.Config.PriorityPolicy == jetstream.PriorityPolicyPinned
		if !mayBeWebhook || strings.HasPrefix(c.Name, StoredDestinationPrefix) {
			continue
		}
		if c.Config.Metadata == nil {
			c.Config.Metadata = make(map[string]string)
		}
		if report != nil {
			report["state"] = json.RawMessage(`"paused"`)
			data, _ := json.Marshal(report) // it was decoded
			c.Config.Metadata[DestinationKey] = string(data)
		}
		c.Config.Metadata[RestoredKey] = at.Format(time.RFC3339Nano)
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
	record, err := r.conn.Records(restoreRecords).GetJSON(ctx, lastRestoreKey, &last)
	last.Revision = record.Revision
	return last, err
}
