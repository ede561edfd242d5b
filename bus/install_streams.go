package bus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/gap"
)

const (
	// The retention of rejected messages, which are kept only for inspection.
	rejectedBytesMax = 1 << 30
	rejectedAgeMax   = 30 * 24 * time.Hour
	// straysBytesMax bounds the strays that accumulate while no node runs.
	straysBytesMax = 64 << 20
	// parkedMax is how many dead letters are kept. Each takes about 500 bytes.
	parkedMax = 1_000_000
	// ownersHistory is how many successive owners of a partition are kept, for troubleshooting.
	ownersHistory = 5
	// duplicateWindow is how long a stream acknowledges, but drops, a message with a repeated Nats-Msg-Id. It
	// is the server's minimum: user state deduplicates events by messageId, and a starting server rereads
	// every message within the window.
	duplicateWindow = 100 * time.Millisecond
	// transitionsFirst is the first sequence of the transitions: see dropIndex.
	transitionsFirst = 2
	// expiryKept is how long a node's expiry marker stays readable. A watcher that was disconnected for
	// longer must list the nodes again.
	expiryKept = 10 * time.Minute
)

func bucketStream(bucket string) string       { return "KV_" + bucket }
func bucketSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// streamConfigs returns the configuration of every stream of an installation.
func streamConfigs(i *Installation) []jetstream.StreamConfig {
	var out []jetstream.StreamConfig
	for p := range i.Partitions {
		out = append(out, logConfig(p, i))
	}
	out = append(out, transitionsConfig(i), rejectedConfig(i), straysConfig(i), parkedConfig(i))
	out = append(out, stateConfigs(i)...)
	for _, b := range []string{subject.BucketInstallation, subject.BucketDefinitions, subject.BucketCheckpoints} {
		out = append(out, bucketConfig(b, i.Replicas))
	}
	return i.limited(append(out, keysConfig(i.Replicas), membersConfig(i.Replicas), partitionsConfig(i.Replicas))...)
}

// logConfig configures a log to refuse producers when it is full, rather than drop messages. Only its owner
// purges it.
func logConfig(p int, i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: subject.LogStream(p), Subjects: []string{subject.LogAll(p)},
		Discard: jetstream.DiscardNew, MaxBytes: cmp.Or(i.LogBytesMax, -1), Replicas: i.Replicas,
		MaxMsgsPerSubject: -1, AllowDirect: true, AllowBatchPublish: true, Duplicates: duplicateWindow,
	}
}

// transitionsConfig sets no age limit: an expired exit would make the entry before it the membership record's
// last message again.
func transitionsConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: subject.StreamTransitions, Subjects: []string{subject.TransitionsAll, subject.ShadowAll, subject.RemovalsAll},
		Discard: jetstream.DiscardOld, MaxBytes: -1, Replicas: i.Replicas,
		MaxMsgsPerSubject: gap.StoredMax, AllowDirect: true, Duplicates: duplicateWindow, FirstSeq: transitionsFirst,
		Compression: jetstream.S2Compression,
		RePublish:   &jetstream.RePublish{Source: subject.TransitionsAll, Destination: subject.AudiencesAll},
	}
}

func rejectedConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: subject.StreamRejected, Subjects: []string{subject.RejectedAll},
		Discard: jetstream.DiscardOld, MaxBytes: rejectedBytesMax, MaxAge: rejectedAgeMax, Replicas: i.Replicas,
		MaxMsgsPerSubject: -1, AllowDirect: true,
	}
}

// straysConfig captures messages that would reach no other stream. It sends no acknowledgements, so that no
// producer believes that they count.
func straysConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: subject.StreamStrays, Subjects: subject.Strays(), NoAck: true,
		Discard: jetstream.DiscardOld, MaxBytes: straysBytesMax, MaxAge: rejectedAgeMax, Replicas: i.Replicas,
		MaxMsgsPerSubject: -1, AllowDirect: true, Duplicates: duplicateWindow,
	}
}

// parkedConfig captures the server's advisories about dead-lettered transitions, so that no client needs
// permission to write there.
func parkedConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: subject.StreamParked, Subjects: subject.ParkedAll(),
		Discard: jetstream.DiscardOld, MaxBytes: -1, MaxMsgs: parkedMax, Replicas: i.Replicas,
		MaxMsgsPerSubject: -1, AllowDirect: true,
	}
}

// bucketConfig matches the stream that NATS clients create for a bucket with a history of one, so that any
// client can read it.
func bucketConfig(bucket string, replicas int) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name: bucketStream(bucket), Subjects: []string{bucketSubject(bucket, ">")},
		Discard: jetstream.DiscardNew, MaxBytes: -1, Replicas: replicas,
		MaxMsgsPerSubject: 1, AllowDirect: true, AllowRollup: true, DenyDelete: true, Duplicates: duplicateWindow,
	}
}

// membersConfig allows a TTL per record. On expiry the server stores a marker, which watchers see as a
// deletion. The bucket is on disk, so that the nodes' records survive a restart of all servers.
func membersConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketMembers, replicas)
	cfg.AllowMsgTTL, cfg.SubjectDeleteMarkerTTL = true, expiryKept
	return cfg
}

// keysConfig makes the server notify gateways of each change after storing it, so that their next read is not
// stale. The notification omits the value.
func keysConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketKeys, replicas)
	cfg.RePublish = &jetstream.RePublish{Source: bucketSubject(subject.BucketKeys, ">"), Destination: subject.KeysChanged + ">", HeadersOnly: true}
	return cfg
}

func partitionsConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketPartitions, replicas)
	cfg.MaxMsgsPerSubject = ownersHistory
	return cfg
}

// streamsAtOnceMax is how many streams are checked or created concurrently. In a cluster each creation takes
// an election.
const streamsAtOnceMax = 8

// ensureStreams calls ensureStream for each configuration.
func (c *Conn) ensureStreams(ctx context.Context, want []jetstream.StreamConfig) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(streamsAtOnceMax)
	for _, cfg := range want {
		group.Go(func() error {
			if err := running.Err(); err != nil {
				return err
			}
			return c.ensureStream(ctx, cfg) // an abandoned request could still create its stream
		})
	}
	err := group.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

// ensureStream creates or updates a stream, with retries. It leaves the settings that Usher does not manage
// unchanged.
func (c *Conn) ensureStream(ctx context.Context, want jetstream.StreamConfig) error {
	err := c.retry(ctx, c.cfg.Patience, "set up stream "+want.Name, func() error { return c.createOrUpdateStream(ctx, want) })
	return c.placementError(err, &want, want.Metadata[shareKey] != "")
}

func (c *Conn) createOrUpdateStream(ctx context.Context, want jetstream.StreamConfig) error {
	s, err := c.js.Stream(ctx, want.Name)
	if isMissing(err) {
		_, err = c.js.CreateStream(ctx, want)
		if err == nil {
			return nil
		}
		if !errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) {
			return fmt.Errorf("create stream %s: %w", want.Name, err)
		}
		s, err = c.js.Stream(ctx, want.Name) // another node was faster
		err = justCreated(err)
	}
	if err != nil {
		return fmt.Errorf("look up stream %s: %w", want.Name, err)
	}
	have := s.CachedInfo().Config
	if err := checkCompatible(&have, &want); err != nil {
		return err
	}
	next := withManagedSettings(have, &want)
	if reflect.DeepEqual(have, next) {
		return nil
	}
	if _, err := c.js.UpdateStream(ctx, next); err != nil {
		return fmt.Errorf("update stream %s: %w", want.Name, err)
	}
	c.log.Info("stream updated", "stream", want.Name)
	return nil
}

// repairDelay is the time that an older build has to finish its changes, so that it does not overwrite the repair.
const repairDelay = 5 * time.Second

// Repair reverts what an older build changes before it is refused: the replicas, the storage limit, and the
// subject that erasures need. known has the caller's latest valid settings, and is kept up to date.
func (c *Conn) Repair(ctx context.Context, known *Installation) error {
	m, err := c.getLast(ctx, subject.BucketInstallation, installationKey)
	if err != nil || m == nil {
		return err
	}
	var stored installationRecord
	if err := json.Unmarshal(m.Data, &stored); err != nil {
		return fmt.Errorf("read the installation: %w", err)
	}
	if stored.Checked {
		*known = stored.Installation
	}
	changed := stored.Replicas != known.Replicas || stored.StorageBytesMax != known.StorageBytesMax
	if changed && c.Now().Sub(m.Time) > repairDelay {
		_, err := c.Install(ctx, Installation{Replicas: known.Replicas, StorageBytesMax: cmp.Or(known.StorageBytesMax, -1)})
		c.log.Warn("reverting an older build's --replicas or --max-storage; stop that build", "err", err)
		return err
	}
	s, err := c.js.Stream(ctx, subject.StreamTransitions)
	if err != nil || slices.Contains(s.CachedInfo().Config.Subjects, subject.RemovalsAll) {
		return err
	}
	stored.Replicas = s.CachedInfo().Config.Replicas
	c.log.Warn("repairing a stream that an older build has changed; stop that build", "stream", subject.StreamTransitions)
	return c.ensureStreams(ctx, stored.limited(transitionsConfig(&stored.Installation)))
}

// checkCompatible checks the settings that the server cannot change.
func checkCompatible(have, want *jetstream.StreamConfig) error {
	var what string
	switch {
	case have.Storage != jetstream.FileStorage:
		what = "keeps its messages in memory"
	case have.Retention != jetstream.LimitsPolicy:
		what = "removes messages when they are acknowledged"
	case have.DenyDelete && !want.DenyDelete:
		what = "forbids deleting messages, which `usher forget` needs"
	case have.DenyPurge:
		what = "forbids purging, which retention needs"
	case have.Sealed:
		what = "is sealed"
	case have.Mirror != nil || len(have.Sources) > 0:
		what = "is a copy of another stream"
	default:
		return nil
	}
	return fmt.Errorf("stream %s %s: %w; if it is not Usher's, use another account; otherwise back it up and remove it with `nats stream rm %[1]s`",
		have.Name, what, ErrIncompatible)
}

// withManagedSettings returns have with the settings that Usher manages taken from want.
func withManagedSettings(have jetstream.StreamConfig, want *jetstream.StreamConfig) jetstream.StreamConfig {
	have.Subjects = keepReservation(have.Subjects, want.Subjects)
	have.Discard, have.DiscardNewPerSubject = want.Discard, false
	have.MaxAge, have.MaxMsgsPerSubject, have.MaxMsgs = want.MaxAge, want.MaxMsgsPerSubject, cmp.Or(want.MaxMsgs, -1)
	have.Replicas, have.RePublish = want.Replicas, want.RePublish
	have.AllowDirect, have.AllowRollup = want.AllowDirect, want.AllowRollup
	have.NoAck, have.AllowBatchPublish = want.NoAck, have.AllowBatchPublish || want.AllowBatchPublish
	if want.Duplicates > 0 {
		have.Duplicates = want.Duplicates
	}
	if want.AllowMsgTTL { // once allowed, it cannot be disabled
		have.AllowMsgTTL, have.SubjectDeleteMarkerTTL = true, want.SubjectDeleteMarkerTTL
	}
	if want.MaxBytes > 0 && want.Name != subject.StreamRejected && want.Metadata[shareKey] == "" {
		have.MaxBytes = want.MaxBytes
	}
	return have
}
