package bus

import (
	"cmp"
	"time"

	"github.com/nats-io/nats.go/jetstream"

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
	out = append(out, keysConfig(i.Replicas), membersConfig(i.Replicas), partitionsConfig(i.Replicas))
	return i.limited(out...)
}

// logConfig configures LOG_<p>, which has the events and traits of one partition's users. When it is full it
// refuses producers, rather than drop messages. Only its owner purges it.
func logConfig(p int, i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              subject.LogStream(p),
		Subjects:          []string{subject.LogAll(p)},
		Discard:           jetstream.DiscardNew,
		MaxBytes:          cmp.Or(i.LogBytesMax, -1),
		Replicas:          i.Replicas,
		MaxMsgsPerSubject: -1,
		AllowDirect:       true,
		AllowBatchPublish: true,
		Duplicates:        duplicateWindow,
	}
}

// transitionsConfig configures TRANSITIONS, in which each subject is one user's membership record for one audience.
// The server republishes a transition for subscribers once it has stored it, so they never see one that was refused.
//
// There is no age limit: an expired exit would make the entry before it the record's last message again.
func transitionsConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              subject.StreamTransitions,
		Subjects:          []string{subject.TransitionsAll, subject.ShadowAll, subject.RemovalsAll},
		Discard:           jetstream.DiscardOld,
		MaxBytes:          -1,
		Replicas:          i.Replicas,
		MaxMsgsPerSubject: gap.StoredMax,
		AllowDirect:       true,
		Duplicates:        duplicateWindow,
		FirstSeq:          transitionsFirst,
		Compression:       jetstream.S2Compression,
		RePublish:         &jetstream.RePublish{Source: subject.TransitionsAll, Destination: subject.AudiencesAll},
	}
}

// rejectedConfig configures the stream of invalid messages, which drops its oldest.
func rejectedConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              subject.StreamRejected,
		Subjects:          []string{subject.RejectedAll},
		Discard:           jetstream.DiscardOld,
		MaxBytes:          rejectedBytesMax,
		MaxAge:            rejectedAgeMax,
		Replicas:          i.Replicas,
		MaxMsgsPerSubject: -1,
		AllowDirect:       true,
	}
}

// straysConfig captures messages that would reach no other stream. It sends no acknowledgements, so that no
// producer believes that they count.
func straysConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              subject.StreamStrays,
		Subjects:          subject.Strays(),
		NoAck:             true,
		Discard:           jetstream.DiscardOld,
		MaxBytes:          straysBytesMax,
		MaxAge:            rejectedAgeMax,
		Replicas:          i.Replicas,
		MaxMsgsPerSubject: -1,
		AllowDirect:       true,
		Duplicates:        duplicateWindow,
	}
}

// parkedConfig captures the server's advisories about dead-lettered transitions, so that no client needs
// permission to write there.
func parkedConfig(i *Installation) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              subject.StreamParked,
		Subjects:          subject.ParkedAll(),
		Discard:           jetstream.DiscardOld,
		MaxBytes:          -1,
		MaxMsgs:           parkedMax,
		Replicas:          i.Replicas,
		MaxMsgsPerSubject: -1,
		AllowDirect:       true,
	}
}

// bucketConfig matches the stream that NATS clients create for a bucket with a history of one, so that any
// client can read it.
func bucketConfig(bucket string, replicas int) jetstream.StreamConfig {
	return jetstream.StreamConfig{
		Name:              bucketStream(bucket),
		Subjects:          []string{bucketSubject(bucket, ">")},
		Discard:           jetstream.DiscardNew,
		MaxBytes:          -1,
		Replicas:          replicas,
		MaxMsgsPerSubject: 1,
		AllowDirect:       true,
		AllowRollup:       true,
		DenyDelete:        true,
		Duplicates:        duplicateWindow,
	}
}

// membersConfig allows a TTL per record. On expiry the server stores a marker, which watchers see as a
// deletion. The bucket is on disk, so that the nodes' records survive a restart of all servers.
func membersConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketMembers, replicas)
	cfg.AllowMsgTTL = true
	cfg.SubjectDeleteMarkerTTL = expiryKept
	return cfg
}

// keysConfig makes the server notify gateways of each change after storing it, so that their next read is not
// stale. The notification omits the value.
func keysConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketKeys, replicas)
	cfg.RePublish = &jetstream.RePublish{
		Source:      bucketSubject(subject.BucketKeys, ">"),
		Destination: subject.KeysChanged + ">",
		HeadersOnly: true,
	}
	return cfg
}

// partitionsConfig configures the bucket of the partitions' owner records.
func partitionsConfig(replicas int) jetstream.StreamConfig {
	cfg := bucketConfig(subject.BucketPartitions, replicas)
	cfg.MaxMsgsPerSubject = ownersHistory
	return cfg
}

func bucketStream(bucket string) string       { return "KV_" + bucket }
func bucketSubject(bucket, key string) string { return "$KV." + bucket + "." + key }
