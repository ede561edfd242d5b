package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// tombstoneTTL is how long a deletion stays readable for watchers. A watcher that was cut off for longer
// lists the nodes again anyway.
const tombstoneTTL = 10 * time.Minute

// errConflict means that a write's record was not at the expected revision.
var errConflict = errors.New("the record has changed")

func bucketStream(bucket string) string       { return "KV_" + bucket }
func bucketSubject(bucket, key string) string { return "$KV." + bucket + "." + key }

// newChange recognizes a tombstone, from a client or from expiry, by its header.
func newChange(key string, revision uint64, h nats.Header, data []byte) change {
	if h.Get("KV-Operation") != "" || h.Get("Kv-Operation") != "" || h.Get(jetstream.MarkerReasonHeader) != "" {
		return change{key: key, revision: revision, deleted: true}
	}
	return change{key: key, revision: revision, data: data}
}

// decodePeer returns nil for an invalid node record.
func decodePeer(data []byte) *Peer {
	var p Peer
	if json.Unmarshal(data, &p) != nil || p.Name == "" || p.ID == "" {
		return nil
	}
	return &p
}

// readLast reads a record from the stream's leader, because another replica may be behind.
// A missing one counts as deleted at revision 0.
func (s *natsStore) readLast(ctx context.Context, bucket, key string) (change, error) {
	m, err := leader.Get(ctx, s.nc, bucketStream(bucket), leader.Query{Last: bucketSubject(bucket, key)})
	if err != nil {
		return change{}, fmt.Errorf("read %s of %s: %w", key, bucket, err)
	}
	if m == nil {
		return change{key: key, deleted: true}, nil
	}
	header, _ := nats.DecodeHeadersMsg(m.Headers) // nil if there is none
	return newChange(key, m.Seq, header, m.Data), nil
}

// write stores a record, or nil for a tombstone, if it is still at the expected revision. After any error
// other than errConflict, the outcome is unknown.
func (s *natsStore) write(ctx context.Context, to string, record any, h nats.Header, expected uint64) (revision uint64, err error) {
	m := &nats.Msg{Subject: to, Header: h}
	if record != nil {
		if m.Data, err = json.Marshal(record); err != nil {
			return 0, err
		}
	}
	m.Header.Set(nats.ExpectedLastSubjSeqHdr, strconv.FormatUint(expected, 10))
	ack, err := s.js.PublishMsg(ctx, m)
	var api *jetstream.APIError
	switch {
	case err == nil:
		return ack.Sequence, nil
	case errors.As(err, &api) && (api.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence ||
		api.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant):
		return 0, errConflict
	default:
		return 0, err
	}
}

// writeSelf stores this node's record with a TTL.
func (s *natsStore) writeSelf(ctx context.Context, self Peer, expected uint64) (uint64, error) {
	self.ServerID = s.nc.ConnectedServerId()
	self.ClientID, _ = s.nc.GetClientID() // 0 when there is no connection
	header := nats.Header{jetstream.MsgTTLHeader: {recordTTL(s.lease).Round(time.Second).String()}}
	return s.write(ctx, bucketSubject(subject.BucketMembers, s.key), self, header, expected)
}

// remove deletes a node's record.
func (s *natsStore) remove(ctx context.Context, key string, expected uint64) (uint64, error) {
	header := nats.Header{
		"KV-Operation":         {"PURGE"},
		jetstream.MsgRollup:    {jetstream.MsgRollupSubject},
		jetstream.MsgTTLHeader: {tombstoneTTL.String()},
	}
	return s.write(ctx, bucketSubject(subject.BucketMembers, key), nil, header, expected)
}

// request runs f in the background with a timeout. leave waits for it.
func (s *natsStore) request(limit time.Duration, f func(context.Context)) {
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, limit)
		defer cancel()
		f(ctx)
	})
}

// selfTimeout bounds a request for this node's own record, so that the lease can still be renewed after a
// lost response.
func selfTimeout(lease time.Duration) time.Duration { return lease / 2 }

func (s *natsStore) heartbeat(b heartbeat) {
	s.request(selfTimeout(s.lease), func(ctx context.Context) {
		revision, err := s.writeSelf(ctx, b.peer, b.expected)
		s.loop.post(func(d *coordinator, _ time.Duration) {
			switch {
			case err == nil:
				d.membership.onBeatStored(b, revision)
			case errors.Is(err, errConflict):
				d.membership.onBeatConflict()
			default:
				d.membership.onBeatFailed()
			}
		})
	})
}

func (s *natsStore) readSelf() {
	s.request(selfTimeout(s.lease), func(ctx context.Context) {
		m, err := s.readLast(ctx, subject.BucketMembers, s.key)
		s.loop.post(func(d *coordinator, _ time.Duration) {
			if err != nil {
				d.membership.onSelfReadFailed()
				return
			}
			d.membership.onSelfRead(decodePeer(m.data), m.revision)
		})
	})
}

func (s *natsStore) evict(e evict) {
	s.request(requestTimeout, func(ctx context.Context) {
		key, err := subject.BucketKey(e.name)
		if err != nil {
			return
		}
		revision, err := s.remove(ctx, key, e.revision)
		if err != nil {
			return // the node is alive, another node evicted it first, or the eviction will be retried
		}
		s.loop.log.Warn("node evicted", "member", e.name, "id", e.id)
		s.loop.post(func(d *coordinator, now time.Duration) {
			d.membership.onPeerChanged(now, peerEntry{name: e.name, revision: revision})
		})
	})
}

func (s *natsStore) claim(c claim) {
	s.request(requestTimeout, func(ctx context.Context) {
		revision, err := s.write(ctx, bucketSubject(subject.BucketPartitions, strconv.Itoa(c.partition)), c.record, nats.Header{}, c.expected)
		switch {
		case err == nil:
			s.loop.claimed(c, revision)
		case errors.Is(err, errConflict):
			s.loop.post(func(d *coordinator, _ time.Duration) { d.onClaimConflict(c.partition) })
		default:
			s.loop.post(func(d *coordinator, now time.Duration) { d.onClaimUnknown(now, c.partition) })
		}
	})
}

func (s *natsStore) readRecord(partition int) {
	s.request(requestTimeout, func(ctx context.Context) {
		m, err := s.readLast(ctx, subject.BucketPartitions, strconv.Itoa(partition))
		s.loop.post(func(d *coordinator, now time.Duration) {
			if err != nil {
				d.onOwnerReadFailed(now, partition)
				return
			}
			d.onOwnerRead(now, ownerRecord{partition, decodeOwnership(m.data), m.revision})
		})
	})
}

// decodeOwnership treats an invalid record as unowned.
func decodeOwnership(data []byte) Ownership {
	var o Ownership
	if json.Unmarshal(data, &o) != nil {
		return Ownership{}
	}
	return o
}
