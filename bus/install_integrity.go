package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// completeKey is stored in the installation's bucket once all streams exist, just before the settings. Older
// builds store the settings first, so a record without it is from a first start that failed.
const completeKey = "complete"

// checkLostStreams refuses an installation that has lost a stream with irreplaceable data. With recreate it
// accepts any loss except the definitions: checkpoints and logs refer to their revisions, so nothing can be
// evaluated without them. It logs the streams that will be recreated.
func (c *Conn) checkLostStreams(ctx context.Context, have *Installation, recreate bool) error {
	existing, err := retried(ctx, c, "list streams", func() ([]string, error) { return c.streamNames(ctx) })
	if err != nil {
		return err
	}
	if have.SnapshotShards == 0 && !slices.Contains(existing, subject.Unsharded.Stream(0)) {
		// Another node may have finished the migration, which records the layout and then deletes the bucket.
		now, err := c.Installation(ctx)
		if err != nil {
			return err
		}
		if now.SnapshotShards > 0 {
			return c.checkLostStreams(ctx, &now, recreate)
		}
	}
	kept := essentialStreams(have)
	var missing []string
	for _, want := range streamConfigs(have) {
		switch {
		case slices.Contains(existing, want.Name):
		case want.Name == bucketStream(subject.BucketDefinitions):
			return fmt.Errorf("the stream %s: %w", want.Name, ErrNoDefinitions)
		case slices.Contains(kept, want.Name) && !recreate:
			return fmt.Errorf("the stream %s: %w", want.Name, ErrIncomplete)
		default:
			missing = append(missing, want.Name)
		}
	}
	for _, name := range missing {
		c.log.Warn("recreating a missing stream; any previous contents are lost", "stream", name)
	}
	return nil
}

// CheckWhole checks that every stream of an installation exists. The error wraps [ErrIncomplete] if one is
// missing.
func (c *Conn) CheckWhole(ctx context.Context, inst Installation) error {
	existing, err := c.streamNames(ctx)
	if err != nil {
		return err
	}
	for _, want := range streamConfigs(&inst) {
		if slices.Contains(existing, want.Name) {
			continue
		}
		if _, err := c.js.Stream(ctx, want.Name); jsclient.IsMissing(err) {
			return fmt.Errorf("the stream %s: %w", want.Name, ErrIncomplete)
		}
	}
	return nil
}

// Extent is the range of sequences in a stream. In an empty stream, First is the next sequence or 0.
type Extent struct{ First, Last, Messages uint64 }

// Purged reports whether the stream has lost all messages of an earlier extent, or the first message stored
// after it. It returns false if before is nil.
func (e Extent) Purged(before *Extent) bool {
	if before == nil {
		return false
	}
	lostAll := before.Messages > 0 && e.First > before.Last
	lostNext := e.First > before.Last+1
	return lostAll || lostNext
}

// Transitions returns the extent of the stream of transitions.
func (c *Conn) Transitions(ctx context.Context) (*Extent, error) {
	s, err := c.client.StreamState(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, err
	}
	return &Extent{First: s.First, Last: s.Last, Messages: s.Messages}, nil
}

// checkRemains refuses to create an installation over the remains of another, unless want asks to recreate
// that one. It then returns want with the settings that the streams reveal.
func (c *Conn) checkRemains(ctx context.Context, want Installation, own map[string]*jetstream.StreamInfo) (Installation, error) {
	essential := append(essentialStreams(largestInstallation()), subject.Unsharded.Stream(0))
	found := slices.IndexFunc(essential, func(name string) bool { return own[name] != nil })
	if found < 0 {
		return want, nil
	}
	left, existing := &own[essential[found]].Config, recordLast(own)
	if err := checkCompatible(left, left); err != nil {
		return want, err // not Usher's stream
	}
	if !slices.Contains(existing, bucketStream(subject.BucketDefinitions)) {
		return want, fmt.Errorf("the stream %s is missing, although %s exists: %w", bucketStream(subject.BucketDefinitions), left.Name, ErrNoDefinitions)
	}
	partitions, err := c.inferPartitions(ctx, existing)
	if err != nil {
		return want, err
	}
	if want.Partitions != 0 && partitions != 0 && want.Partitions != partitions {
		return want, fmt.Errorf("the number of partitions is %d and cannot become %d: it was %w", partitions, want.Partitions, ErrFixed)
	}
	want.Partitions, want.Replicas = cmp.Or(partitions, want.Partitions), cmp.Or(want.Replicas, left.Replicas)
	if slices.Contains(existing, subject.Unsharded.Stream(0)) {
		want.SnapshotShards = 0
	}
	if !want.Recreate || want.Partitions == 0 || want.Idle == 0 || want.ForgetKeys == 0 {
		return want, fmt.Errorf("the bucket %s, which holds the installation's settings: %w; %s exists", subject.BucketInstallation, ErrNoRecord, left.Name)
	}
	return want, nil
}

// streamInfo returns the settings and state of a stream, or nil if it is gone. A cluster may still
// list a stream that is being deleted, and drop a request for it, so the request is retried.
func (c *Conn) streamInfo(ctx context.Context, name string) (*jetstream.StreamInfo, error) {
	s, err := retried(ctx, c, "look up stream "+name, func() (jetstream.Stream, error) { return c.js.Stream(ctx, name) })
	if jsclient.IsMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look up stream %s: %w", name, err)
	}
	return s.CachedInfo(), nil
}

// Partitions returns the installation's partition count, even if its record is lost. It returns 0 if there is
// no installation.
func (c *Conn) Partitions(ctx context.Context) (int, error) {
	inst, err := c.Installation(ctx)
	if !errors.Is(err, ErrNotInstalled) {
		return inst.Partitions, err
	}
	existing, err := c.streamNames(ctx)
	if err != nil {
		return 0, err
	}
	return c.inferPartitions(ctx, existing)
}

// inferPartitions derives the partition count from the logs and the owner records, since the last log may be
// lost too.
func (c *Conn) inferPartitions(ctx context.Context, existing []string) (int, error) {
	var owned []string
	if bucket := bucketStream(subject.BucketPartitions); slices.Contains(existing, bucket) {
		var err error
		if owned, err = c.listSubjects(ctx, bucket, ">"); err != nil && !jsclient.IsCode(err, jsclient.CodeNoStream) {
			return 0, err
		}
	}
	for p := subject.PartitionsMax - 1; p >= 0; p-- {
		if slices.Contains(owned, bucketSubject(subject.BucketPartitions, strconv.Itoa(p))) || slices.Contains(existing, subject.LogStream(p)) {
			return p + 1, nil
		}
	}
	return 0, nil
}

func (c *Conn) streamNames(ctx context.Context, filter ...jetstream.StreamListOpt) ([]string, error) {
	return streamNames(ctx, c.js, filter...)
}

func streamNames(ctx context.Context, js jetstream.JetStream, filter ...jetstream.StreamListOpt) ([]string, error) {
	lister := js.StreamNames(ctx, filter...)
	var existing []string
	for name := range lister.Name() {
		existing = append(existing, name)
	}
	if err := lister.Err(); err != nil {
		return nil, fmt.Errorf("look for the installation's streams: %w", err)
	}
	return existing, nil
}

// essentialStreams returns the streams with irreplaceable data, definitions first. The others hold rejected
// messages, dead letters, the settings and the cluster's current state.
func essentialStreams(i *Installation) []string {
	names := []string{bucketStream(subject.BucketDefinitions), bucketStream(subject.BucketCheckpoints), bucketStream(subject.BucketKeys)}
	names = append(append(names, stateStreams(i)...), subject.StreamTransitions)
	for p := range i.Partitions {
		names = append(names, subject.LogStream(p))
	}
	return names
}

// Recover recreates the named streams of an installation on a server that still has their messages but lost
// their settings. It returns how many it created.
func (c *Conn) Recover(ctx context.Context, names []string) (created int, err error) {
	for _, want := range possibleStreamConfigs() {
		if !slices.Contains(names, want.Name) {
			continue
		}
		want.FirstSeq = 0 // or the server would purge messages that begin before it
		if err := c.ensureStream(ctx, want); err != nil {
			return created, err
		}
		c.log.Warn("recreated a stream's lost settings; its messages are intact", "stream", want.Name)
		created++
	}
	return created, nil
}

// Parts returns an installation's streams, or those that remain without its record, as after an interrupted
// restore. The record's stream comes last.
func (c *Conn) Parts(ctx context.Context) ([]string, error) {
	own, _, err := c.surveyStreams(ctx)
	return recordLast(own), err
}

// surveyStreams divides the account's streams into Usher's and the others. Besides its name, a stream of Usher's
// has its first subject, which is the same in every release.
func (c *Conn) surveyStreams(ctx context.Context) (own map[string]*jetstream.StreamInfo, foreign []string, err error) {
	if foreign, err = c.Restoration().StreamNames(ctx); err != nil {
		return nil, nil, err
	}
	own = make(map[string]*jetstream.StreamInfo)
	for _, want := range possibleStreamConfigs() {
		at := slices.Index(foreign, want.Name)
		if at < 0 {
			continue
		}
		info, err := c.streamInfo(ctx, want.Name)
		if err != nil {
			return nil, nil, err
		}
		if info != nil {
			have := info.Config.Subjects
			if !slices.Contains(have, want.Subjects[0]) && !slices.Equal(have, c.Restoration().PausedSubjects(want.Name)) {
				continue
			}
			own[want.Name] = info
		}
		foreign = slices.Delete(foreign, at, at+1)
	}
	return own, foreign, nil
}

// recordLast returns the streams' names, with that of the installation's record last.
func recordLast(streams map[string]*jetstream.StreamInfo) []string {
	names, record := slices.Sorted(maps.Keys(streams)), bucketStream(subject.BucketInstallation)
	if at := slices.Index(names, record); at >= 0 {
		return append(slices.Delete(names, at, at+1), record)
	}
	return names
}

// Uninstall deletes an installation with all its data. The record goes last, so that an interrupted call can
// be repeated. No node may be running. It needs a node's credentials.
func (c *Conn) Uninstall(ctx context.Context) error {
	parts, err := c.Parts(ctx)
	if err != nil {
		return err
	}
	for _, name := range parts {
		if err := c.Restoration().DeleteStream(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// markComplete records that all streams exist.
func (c *Conn) markComplete(ctx context.Context) error {
	kv, err := c.js.KeyValue(ctx, subject.BucketInstallation)
	if err == nil {
		_, err = kv.Get(ctx, completeKey)
	}
	if err != nil && kv != nil {
		_, err = kv.PutString(ctx, completeKey, "true")
	}
	if err != nil {
		return fmt.Errorf("mark the installation as complete: %w", err)
	}
	return nil
}
