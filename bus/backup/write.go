package backup

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

// Write writes a backup of a running installation and reports its progress. It only
// reads streams, so an operator's credentials are enough.
func Write(ctx context.Context, conn *bus.Conn, to io.Writer, progress func(Progress)) (*Manifest, error) {
	return writeInstallation(ctx, conn, to, &Manifest{}, progress)
}

// WriteStopped is [Write] for a single server that no other client uses. It also keeps which messages each
// consumer has acknowledged beyond its oldest pending one, so that none is delivered again.
func WriteStopped(ctx context.Context, conn *bus.Conn, to io.Writer, progress func(Progress)) (*Manifest, error) {
	return writeInstallation(ctx, conn, to, &Manifest{Stopped: true}, progress)
}

func writeInstallation(ctx context.Context, conn *bus.Conn, to io.Writer, m *Manifest, progress func(Progress)) (*Manifest, error) {
	inst, err := conn.Installation(ctx)
	if err != nil {
		return nil, err
	}
	m.Partitions = inst.Partitions
	if err := write(ctx, conn, to, m, inst.Streams(), progress); err != nil {
		return nil, err
	}
	after, err := conn.Installation(ctx)
	if err != nil {
		return nil, err
	}
	if after.SnapshotShards != inst.SnapshotShards { // the copied record would name shards that the file lacks
		return nil, errors.New("the snapshots were migrated to shards during the backup: run it again")
	}
	return m, nil
}

// write writes the named streams in order and completes the manifest.
func write(ctx context.Context, conn *bus.Conn, to io.Writer, m *Manifest, names []string, progress func(Progress)) error {
	w := &writer{conn: conn, zip: zip.NewWriter(to), progress: progress, ends: make(map[string]bus.StreamState)}
	m.Format, m.Begun = format, time.Now().UTC()
	if slices.Contains(names, subject.StreamSyncState) {
		m.Format = formatSharded
	}
	for _, name := range names {
		if isLog(name) && len(w.ends) == 0 {
			if err := w.recordForwarders(ctx, m); err != nil {
				return err
			}
			if err := w.recordEnds(ctx, names); err != nil {
				return err
			}
		}
		s, err := w.stream(ctx, name, m.Stopped)
		if err != nil {
			return fmt.Errorf("back up %s: %w", name, err)
		}
		m.Streams = append(m.Streams, s)
	}
	m.Ended = time.Now().UTC()
	file, err := w.zip.Create(manifestName)
	if err == nil {
		err = json.NewEncoder(file).Encode(m)
	}
	if err == nil {
		err = w.zip.Close()
	}
	return err
}

type writer struct {
	conn     *bus.Conn
	zip      *zip.Writer
	progress func(Progress)
	ends     map[string]bus.StreamState // of the logs
}

// recordEnds records where all logs end at one moment. An identity merge moves history
// from one log to another, so a log that was copied further than the others would
// refer to messages that they lack.
func (w *writer) recordEnds(ctx context.Context, names []string) error {
	for _, name := range names {
		if !isLog(name) {
			continue
		}
		state, err := w.conn.StreamState(ctx, name)
		if err != nil {
			return fmt.Errorf("back up %s: %w", name, err)
		}
		w.ends[name] = state
	}
	return nil
}

// isLog reports whether a stream of an installation is a partition's log.
func isLog(stream string) bool {
	return strings.HasPrefix(stream, strings.TrimSuffix(subject.LogStream(0), "0"))
}

// hasConsumers reports whether a stream's durable consumers are part of a backup.
func hasConsumers(stream string) bool {
	return stream == subject.StreamTransitions || stream == subject.StreamParked
}

// portableConfig omits the subject that STRAYS reserves below audiences., because a stream of the target account
// may overlap it. A restore reserves it again if it can.
func portableConfig(stream string, config json.RawMessage) (json.RawMessage, error) {
	if stream != subject.StreamStrays {
		return config, nil
	}
	var settings map[string]json.RawMessage
	if err := json.Unmarshal(config, &settings); err != nil {
		return nil, fmt.Errorf("read the configuration of %s: %w", stream, err)
	}
	settings["subjects"], _ = json.Marshal(subject.Strays()) // strings cannot fail
	return json.Marshal(settings)
}

func (w *writer) stream(ctx context.Context, name string, stopped bool) (Stream, error) {
	state, noted := w.ends[name]
	if !noted {
		var err error
		if state, err = w.conn.StreamState(ctx, name); err != nil {
			return Stream{}, err
		}
	}
	config, err := portableConfig(name, state.Config)
	if err != nil {
		return Stream{}, err
	}
	out := Stream{Name: name, Config: config}
	file, err := w.zip.CreateHeader(&zip.FileHeader{Name: fileName(name), Method: zip.Store, Modified: time.Now()})
	if err != nil {
		return out, err
	}
	counted := &counter{to: file}
	if stopped && hasConsumers(name) {
		err := download(ctx, w.conn.NATS(), name, counted)
		out.Messages, out.Bytes = state.Messages, counted.n
		return out, err
	}
	packed := s2.NewWriter(counted)
	a := &archiveWriter{archive: archive.NewWriter(packed)}
	if err := w.head(ctx, a, name, state); err != nil {
		return out, err
	}
	each := func(m bus.Stored) error {
		out.Messages++
		w.progress(Progress{Stream: name, Done: out.Messages, Of: max(state.Messages, out.Messages)})
		return a.message(m)
	}
	if noted || name == subject.StreamTransitions { // a membership record keeps at least its last 64 transitions
		err = w.conn.CopyTo(ctx, name, state.Last, each)
	} else {
		err = w.conn.Copy(ctx, name, each)
	}
	if err == nil {
		err = a.end()
	}
	if err == nil {
		err = packed.Close()
	}
	out.Bytes = counted.n
	return out, err
}

// streamState and consumerState are the entries that precede a stream's messages in its archive.
type streamState struct {
	Messages  uint64 `json:"messages"`
	Bytes     uint64 `json:"bytes"`
	First     uint64 `json:"first_seq"`
	Last      uint64 `json:"last_seq"`
	Consumers int    `json:"consumer_count"`
}

type consumerState struct {
	Config jetstream.ConsumerConfig `json:"config"`
	State  struct {
		Delivered jetstream.SequenceInfo `json:"delivered"`
		AckFloor  jetstream.SequenceInfo `json:"ack_floor"`
	} `json:"state"`
}

// head writes the stream's state and its durable consumers, which resume at their ack floor.
func (w *writer) head(ctx context.Context, a *archiveWriter, name string, state bus.StreamState) error {
	var consumers []*jetstream.ConsumerInfo
	if hasConsumers(name) {
		var err error
		if consumers, err = w.conn.Durables(ctx, name); err != nil {
			return err
		}
	}
	s := streamState{Messages: state.Messages, Bytes: state.Bytes, First: max(state.First, 1), Last: state.Last, Consumers: len(consumers)}
	if err := a.json(stateName, s); err != nil {
		return err
	}
	for _, info := range consumers {
		c := consumerState{Config: info.Config}
		c.State.Delivered, c.State.AckFloor = info.AckFloor, info.AckFloor
		if err := a.json("consumers/"+info.Name, c); err != nil {
			return err
		}
	}
	return nil
}

// archiveWriter writes a stream in the server's archive format.
type archiveWriter struct{ archive *archive.Writer }

func (e *archiveWriter) json(name string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return e.write(&archive.Header{Name: name, Timestamp: time.Now().UnixNano(), PayloadSize: int64(len(data))}, data)
}

func (e *archiveWriter) message(m bus.Stored) error {
	return e.write(&archive.Header{
		Name: m.Subject, Timestamp: m.Time, Sequence: m.Seq, HeaderSize: int64(len(m.Header)), PayloadSize: int64(len(m.Data)),
	}, m.Header, m.Data)
}

func (e *archiveWriter) write(h *archive.Header, parts ...[]byte) error {
	if err := e.archive.WriteHeader(h); err != nil {
		return err
	}
	for _, part := range parts {
		if _, err := e.archive.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// end writes the trailer that distinguishes a complete archive from a truncated one.
func (e *archiveWriter) end() error {
	if err := e.archive.WriteHeader(&archive.Header{}); err != nil {
		return err
	}
	return e.archive.Close()
}

// counter counts the bytes written.
type counter struct {
	to io.Writer
	n  int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.n += int64(n)
	return n, err
}
