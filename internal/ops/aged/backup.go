package aged

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// WriteBackup writes a backup in which a running installation was created long ago, and has the shop's history in
// its logs, not yet evaluated. The installation must have active definitions and no users. The file is built in
// memory, at about 100 bytes an event.
func (s Shop) WriteBackup(ctx context.Context, conn *bus.Conn, path string) error {
	if s.Events < EventsMin {
		return fmt.Errorf("a shop of %d events: expected at least %d", s.Events, EventsMin)
	}
	manifest, err := backup.Write(ctx, conn, io.Discard, func(backup.Progress) {})
	if err != nil {
		return err
	}
	streams := make(map[string]*stream)
	for _, listed := range manifest.Streams {
		if streams[listed.Name], err = backdate(ctx, conn, listed.Name, time.Since(s.End)+installationAge); err != nil {
			return fmt.Errorf("backdate %s: %w", listed.Name, err)
		}
	}
	log := func(kind subject.Kind, e *Event) {
		p := subject.Partition(subject.Token(e.Key), manifest.Partitions)
		to := streams[subject.LogStream(p)]
		to.add(bus.Stored{Subject: subject.Log(p, kind), Data: e.Payload, Seq: to.last + 1, Time: e.At.UnixNano()})
	}
	for i := range s.Customers() {
		at := s.End.Add(-customerAge + time.Duration(i)*time.Millisecond)
		log(subject.KindTraits, &Event{At: at, Key: workload.CustomerID(i), Payload: workload.CustomerTraits(i)})
	}
	for e := range s.Visits() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		log(subject.KindEvents, e)
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(writeZip(file, manifest, streams), file.Close())
}

// backdate copies a stream with earlier timestamps. It omits the records that contain times, which nodes recreate.
func backdate(ctx context.Context, conn *bus.Conn, name string, by time.Duration) (*stream, error) {
	state, err := conn.StreamState(ctx, name)
	if err != nil {
		return nil, err
	}
	to := new(stream)
	to.packed = s2.NewWriter(&to.data, s2.WriterConcurrency(1), s2.WriterBlockSize(64<<10))
	to.archive = archive.NewWriter(to.packed)
	to.write(bus.Stored{Subject: "state.json", Data: fmt.Appendf(nil, `{"first_seq":%d,"last_seq":%d}`, max(state.First, 1), state.Last)})
	return to, conn.Copy(ctx, name, func(m bus.Stored) error {
		isCheckpoint := strings.HasPrefix(m.Subject, "$KV."+subject.BucketCheckpoints+".")
		isHistory := strings.HasPrefix(m.Subject, "$KV."+subject.BucketDefinitions+".history.")
		if !isCheckpoint && !isHistory {
			m.Time -= by.Nanoseconds()
			to.add(m)
		}
		return to.err
	})
}

// stream is a stream in the server's archive format.
type stream struct {
	data           bytes.Buffer
	packed         *s2.Writer
	archive        *archive.Writer
	messages, last uint64
	err            error // the first
}

func (s *stream) add(m bus.Stored) {
	s.messages++
	s.last = m.Seq
	s.write(m)
}

func (s *stream) write(m bus.Stored) {
	if s.err != nil {
		return
	}
	s.err = s.archive.WriteHeader(&archive.Header{
		Name: m.Subject, Timestamp: m.Time, Sequence: m.Seq, HeaderSize: int64(len(m.Header)), PayloadSize: int64(len(m.Data)),
	})
	if s.err == nil {
		_, s.err = s.archive.Write(slices.Concat(m.Header, m.Data))
	}
}

// writeZip ends the streams, and writes them in the layout of package backup.
func writeZip(to io.Writer, manifest *backup.Manifest, streams map[string]*stream) error {
	z := zip.NewWriter(to)
	for i := range manifest.Streams {
		listed := &manifest.Streams[i]
		s := streams[listed.Name]
		s.write(bus.Stored{}) // the trailer
		if err := errors.Join(s.err, s.archive.Close(), s.packed.Close()); err != nil {
			return err
		}
		entry, err := z.CreateHeader(&zip.FileHeader{Name: "streams/" + listed.Name + ".s2", Method: zip.Store})
		if err != nil {
			return err
		}
		listed.Messages = s.messages
		if listed.Bytes, err = s.data.WriteTo(entry); err != nil {
			return err
		}
	}
	entry, err := z.Create("backup.json")
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(entry).Encode(manifest), z.Close())
}
