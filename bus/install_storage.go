package bus

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// storageMin is the lowest [Installation.StorageBytesMax] whose unshared part holds the small buckets.
	storageMin = 256 << 20
	// smallBucketBytes limits the buckets whose size does not depend on the number of users.
	smallBucketBytes = 4 << 20
	// shareKey, in a wanted configuration's metadata, marks MaxBytes as a share of the storage. A share applies
	// when the stream is created and when the total changes, so that an operator can resize single streams.
	shareKey = "usher_share"
)

// storageShare returns a stream's part of StorageBytesMax.
func (i *Installation) storageShare(stream string) int64 {
	percent := i.StorageBytesMax / 100
	switch stream {
	case subject.StreamTransitions:
		return 15 * percent
	case bucketStream(subject.BucketDefinitions):
		return 8 * percent
	case subject.StreamSyncState:
		return 5 * percent
	case subject.StreamRejected:
		return min(percent, rejectedBytesMax)
	case subject.StreamStrays:
		return min(percent, straysBytesMax)
	case subject.StreamParked, bucketStream(subject.BucketCheckpoints), bucketStream(subject.BucketKeys):
		return percent
	}
	if snapshots := i.Snapshots().Streams(); slices.Contains(snapshots, stream) {
		return 30 * percent / int64(len(snapshots))
	}
	if strings.HasPrefix(stream, bucketStream("")) {
		return smallBucketBytes
	}
	return 32 * percent / int64(i.Partitions) // a log
}

// limited returns the configurations with their shares of StorageBytesMax, if that is set.
func (i *Installation) limited(configs ...jetstream.StreamConfig) []jetstream.StreamConfig {
	if i.StorageBytesMax == 0 {
		return configs
	}
	for n := range configs {
		cfg := &configs[n]
		if i.LogBytesMax > 0 && strings.HasPrefix(cfg.Name, strings.TrimSuffix(subject.LogStream(0), "0")) {
			continue
		}
		cfg.MaxBytes, cfg.Metadata = i.storageShare(cfg.Name), map[string]string{shareKey: "true"}
		if cfg.Name == subject.StreamTransitions { // discarding old messages would delete memberships
			cfg.Discard = jetstream.DiscardNew
		}
	}
	return configs
}

// resizeStreams gives the existing streams their shares of a new StorageBytesMax. The server deletes the
// oldest messages of a stream that exceeds a lowered limit, so nothing changes unless all of them fit, with
// room for the writes of running nodes.
func (p *InstallPlan) resizeStreams(ctx context.Context) error {
	var all []jetstream.StreamConfig
	for _, want := range streamConfigs(&p.After) {
		info := p.own[want.Name]
		if info == nil {
			continue
		}
		have, used := info.Config, info.State.Bytes
		expendable := want.Name == subject.StreamRejected || want.Name == subject.StreamStrays
		if !expendable && !fitsLimit(info, want.MaxBytes) {
			return fmt.Errorf("stream %s holds %s, and its share of %s would be only %s: raise --max-storage; nothing was changed",
				want.Name, formatBytes(used), formatBytes(p.After.StorageBytesMax), formatBytes(want.MaxBytes))
		}
		have.MaxBytes, have.Discard = want.MaxBytes, want.Discard
		all = append(all, have)
	}
	return p.conn.updateStreams(ctx, p.own, all)
}

// updateStreams replaces the configurations of streams, first of those that free storage.
func (c *Conn) updateStreams(ctx context.Context, have map[string]*jetstream.StreamInfo, configs []jetstream.StreamConfig) error {
	slices.SortStableFunc(configs, func(a, b jetstream.StreamConfig) int {
		return cmp.Compare(a.MaxBytes-have[a.Name].Config.MaxBytes, b.MaxBytes-have[b.Name].Config.MaxBytes)
	})
	for _, config := range configs {
		_, err := retried(ctx, c, "resize stream "+config.Name, func() (jetstream.Stream, error) { return c.js.UpdateStream(ctx, config) })
		if err != nil {
			return c.placementError(fmt.Errorf("resize stream %s: %w", config.Name, err), &config, true)
		}
	}
	return nil
}

// fitsLimit reports whether a stream can get a size limit without losing messages.
func fitsLimit(info *jetstream.StreamInfo, limit int64) bool {
	lowered := limit > 0 && (info.Config.MaxBytes <= 0 || limit < info.Config.MaxBytes)
	return !lowered || info.State.Bytes <= uint64(limit)/100*fullPercent
}

// ensureStreamWithin is ensureStream for a stream that has a size limit only if the account requires one.
func (c *Conn) ensureStreamWithin(ctx context.Context, want jetstream.StreamConfig, limit int64) error {
	err := c.ensureStream(ctx, want)
	if code, _ := jsclient.ErrorCode(err); code == codeMaxBytesRequired {
		want.MaxBytes = limit
		return c.ensureStream(ctx, want)
	}
	return err
}

// JetStream's error codes for an account's limits on the size of streams.
const (
	codeMaxBytesRequired = 10113 // every stream must have a size limit
	codeStreamTooLarge   = 10122 // the stream's limit exceeds the account's limit per stream
)

// placementError adds a remedy to a failure to place a stream. share says that its size follows from
// [Installation.StorageBytesMax].
func (c *Conn) placementError(err error, stream *jetstream.StreamConfig, share bool) error {
	switch code, _ := jsclient.ErrorCode(err); {
	case code == codeMaxBytesRequired, code == codeStreamTooLarge && !share:
		return fmt.Errorf("%w; pass usher serve the storage that Usher may reserve, such as --max-storage 10GB (docs/reference/cluster.md#managed-nats)", err)
	case share && (code == codeStreamTooLarge || code == jsclient.CodeNoStorage || jsclient.AllPeersFull(err)):
		return fmt.Errorf("%w; the stream needs %s for each replica: lower --max-storage, or raise the storage limits of the account and the servers",
			err, formatBytes(stream.MaxBytes))
	case code == jsclient.CodeNoReplicas:
		return fmt.Errorf("%w; the server is not in a cluster: use --replicas 1", err)
	case code == jsclient.CodeNoStorage && c.cfg.InProcess != nil: // an embedded server's limit follows the free disk space
		return fmt.Errorf("%w: not enough free disk space for the data directory; NATS uses up to three quarters of it, and stream %s alone reserves %s: free some space or use another disk",
			err, subject.StreamRejected, formatBytes(int64(rejectedBytesMax)))
	case code == jsclient.CodeNoStorage, code == jsclient.CodeNoMemory, jsclient.AllPeersFull(err):
		return fmt.Errorf("%w; raise max_file_store of the servers or the account's limit: stream %s alone reserves %s",
			err, subject.StreamRejected, formatBytes(int64(rejectedBytesMax)))
	case code == jsclient.CodeStreamsMax:
		return fmt.Errorf("%w; raise the account's max_streams: Usher needs one stream per partition, plus about 20", err)
	case code == jsclient.CodeNoPeers:
		return fmt.Errorf("%w; %d replicas need as many JetStream servers: start them, or use fewer replicas", err, stream.Replicas)
	default:
		return err
	}
}
