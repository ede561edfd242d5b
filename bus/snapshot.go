package bus

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// headerOperation marks the deletion markers that other clients of a bucket store.
const headerOperation = "KV-Operation"

// snapshotSubject returns the subject of a key's snapshot.
func (b *Bus) snapshotSubject(p int, key membership.UserKey) string {
	name, err := subject.BucketKey(string(key))
	if err != nil {
		panic(fmt.Sprintf("bus: key %q has no partition: %v", key, err))
	}
	return b.inst.Snapshots().Prefix(p) + name
}

// ReadSnapshot reads a key's stored snapshot, from the local copy if that has it.
func (b *Bus) ReadSnapshot(p int, r partition.ReadSnapshot, done func(partition.SnapshotRead)) {
	file := b.local.fileFor(p, r.Key)
	if file == nil {
		b.readStored(p, r, done)
		return
	}
	b.start(func() {
		if copied, ok := file.Get(string(r.Key)); ok && copied.Kind == recordfile.Whole {
			done(partition.SnapshotRead{Key: r.Key, Data: copied.Data, Revision: copied.Seq})
		} else {
			b.readStored(p, r, done)
		}
	})
}

// readStored reads a key's snapshot from NATS.
func (b *Bus) readStored(p int, r partition.ReadSnapshot, done func(partition.SnapshotRead)) {
	subj := b.snapshotSubject(p, r.Key)
	b.retryAsync("read a snapshot", func(end func(error)) {
		b.readApart(b.inst.Snapshots().Stream(p), subj, func(data []byte, seq uint64, err error) {
			end(err)
			if err != nil || b.ctx.Err() != nil {
				return
			}
			in := partition.SnapshotRead{Key: r.Key, Data: data, Revision: seq}
			b.local.read(p, subj, in)
			done(in)
		})
	})
}

// readApart is readRecord for snapshots, which returning customers need by the thousand. While a server loads an old
// file for a direct get, it reads nothing else from that client. So these use another connection than live transitions.
func (b *Bus) readApart(stream, subj string, done func(data []byte, seq uint64, err error)) {
	if b.clustered.Load() {
		b.readLeader(stream, subj, done)
		return
	}
	b.start(func() { b.readDirect(b.readClient(), stream, subj, done) })
}

// readConnectMax is how long the first reads wait for their connection.
const readConnectMax = time.Second

// connectForReads opens a connection that lasts as long as the bus. If the server refuses it, the bus's own must do.
// The caller is one of the bus's tasks.
func (b *Bus) connectForReads() *jsclient.Client {
	cfg := b.cfg
	cfg.ConnectPatience = readConnectMax
	cfg.Logger = nil // the bus's connection reports the same outages
	conn, err := Connect(b.ctx, cfg)
	if err != nil {
		if b.ctx.Err() == nil {
			b.log.Warn("could not open a connection for reading snapshots; returning customers may delay other visitors", "err", err)
		}
		return b.client
	}
	b.tasks.Go(func() {
		<-b.ctx.Done()
		conn.Close()
	})
	return conn.client
}

// readRecord reads the last record on subj. On a single server it uses a direct get, which is much cheaper.
// In a cluster only the leader is sure to have the previous owner's last save. The replica count at this
// node's start does not decide, because it may have been raised since.
func (b *Bus) readRecord(stream, subj string, done func(data []byte, seq uint64, err error)) {
	if b.clustered.Load() {
		b.readLeader(stream, subj, done)
		return
	}
	b.readDirect(b.client, stream, subj, done)
}

// readDirect reads the last record of subj from any replica.
func (b *Bus) readDirect(via *jsclient.Client, stream, subj string, done func(data []byte, seq uint64, err error)) {
	via.Direct.GetDirectAsync(stream, subj, func(m *nats.Msg, err error) {
		if err != nil || m == nil {
			done(nil, 0, err)
			return
		}
		seq, err := strconv.ParseUint(m.Header.Get("Nats-Sequence"), 10, 64)
		if err != nil {
			done(nil, 0, fmt.Errorf("%s: response without a sequence: %w", subj, err))
			return
		}
		b.appendParts(stream, subj, m.Header, recordValue(m.Data, m.Header), seq, func(data []byte, err error) { done(data, seq, err) })
	})
}

// readLeader reads the last record of subj from the stream's leader.
func (b *Bus) readLeader(stream, subj string, done func(data []byte, seq uint64, err error)) {
	b.client.Records.GetAsync(stream, jsclient.Query{Last: subj}, func(m *jsclient.Message, err error) {
		if err != nil || m == nil {
			done(nil, 0, err)
			return
		}
		h, err := m.Header()
		if err != nil {
			done(nil, m.Seq, err)
			return
		}
		b.appendParts(stream, subj, h, recordValue(m.Data, h), m.Seq, func(data []byte, err error) { done(data, m.Seq, err) })
	})
}

// recordValue returns a bucket record's data, or nil for a deletion marker.
func recordValue(data []byte, h nats.Header) []byte {
	if h.Get(headerOperation) != "" {
		return nil
	}
	if data == nil {
		return []byte{}
	}
	return data
}

// SaveSnapshot replaces a stored snapshot by compare-and-set on its revision.
func (b *Bus) SaveSnapshot(p int, s partition.SaveSnapshot, done func(partition.SnapshotSaved)) {
	subj := b.snapshotSubject(p, s.Key)
	saved := func(outcome partition.Outcome, seq uint64) {
		done(partition.SnapshotSaved{Key: s.Key, Outcome: outcome, Revision: seq})
	}
	if size := int(b.nc.MaxPayload()) - snapshotHeadersMax; size > 0 && len(s.Data) > size {
		b.saveInParts(p, subj, nuid.Next(), &s, size, b.local.saving(p, s.Key, nil, saved))
		return
	}
	b.saves.schedule(b.inst.Snapshots().Shard(p), s.Revision, func(ended func(uint64)) {
		if b.ctx.Err() != nil {
			ended(0)
			return
		}
		b.saveWhole(p, subj, &s, b.local.saving(p, s.Key, s.Data, func(outcome partition.Outcome, seq uint64) {
			ended(seq)
			saved(outcome, seq)
		}))
	})
}

// recordWait is the blocking form of readRecord.
func (b *Bus) recordWait(ctx context.Context, stream, subj string) ([]byte, uint64, error) {
	r, err := jsclient.Await(ctx, func(done func(Record, error)) {
		b.readRecord(stream, subj, func(data []byte, seq uint64, err error) { done(Record{Data: data, Revision: seq}, err) })
	})
	return r.Data, r.Revision, err
}
