package backup

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// File is an open backup.
type File struct {
	Manifest Manifest
	// Moved states that the installation has not run since the backup and never will, so that a restore
	// pauses no destination and keeps the id. In a cluster, each stream gets three replicas.
	// It needs [Manifest.Stopped].
	Moved bool

	zip  *zip.Reader
	file *os.File
}

// Open opens a backup and verifies its checksums. The error wraps [ErrNoBackup] or
// [ErrDamaged] if the file is readable but unusable.
func Open(path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	f, err := FromFile(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), file.Close())
	}
	return f, nil
}

// FromFile is [Open] for a file that is open already, and need not have a name. [File.Close] closes it.
func FromFile(file *os.File) (*File, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	z, err := zip.NewReader(file, info.Size())
	if errors.Is(err, zip.ErrFormat) {
		return nil, ErrNoBackup
	}
	if err != nil {
		return nil, err
	}
	f := &File{zip: z, file: file}
	if err := f.load(); err != nil {
		return nil, err
	}
	return f, nil
}

// Close closes the file.
func (f *File) Close() error { return f.file.Close() }

func (f *File) load() error {
	manifest, err := f.zip.Open(manifestName)
	if err == nil {
		err = errors.Join(json.NewDecoder(manifest).Decode(&f.Manifest), manifest.Close())
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoBackup, err)
	}
	if f.Manifest.Format != format && f.Manifest.Format != formatSharded {
		return fmt.Errorf("%w: it has format %d, and this build reads formats %d and %d", ErrNoBackup, f.Manifest.Format, format, formatSharded)
	}
	if len(f.Manifest.Streams) == 0 {
		return fmt.Errorf("%w: it lists no streams", ErrNoBackup)
	}
	if err := f.verify(manifestName); err != nil {
		return err
	}
	for i := range f.Manifest.Streams {
		if err := f.verify(fileName(f.Manifest.Streams[i].Name)); err != nil {
			return err
		}
	}
	return nil
}

// verify reads an entry to its end, where the zip reader compares the checksum.
func (f *File) verify(name string) error {
	r, err := f.zip.Open(name)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
		err = errors.Join(err, r.Close())
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return nil
}

const (
	manifestName = "backup.json"
	stateName    = "state.json" // in a stream's archive
	// A backup with snapshot shards has a format of its own, so that a build without shards
	// refuses it before it deletes anything.
	format        = 1
	formatSharded = 2
)

// Manifest describes a backup's contents.
type Manifest struct {
	Format     int       `json:"format"`
	Begun      time.Time `json:"begun"`
	Ended      time.Time `json:"ended"`
	Partitions int       `json:"partitions"`
	Streams    []Stream  `json:"streams"` // in the order in which they were read
	// Partial marks the safety copy of an installation that already lacked streams.
	Partial bool `json:"partial,omitempty"`
	// Stopped marks a backup by [WriteStopped].
	Stopped bool `json:"stopped,omitempty"`
	// Forwarders lists those that have told the installation their position. Release 0.6.0 wrote none.
	Forwarders []Forwarder `json:"forwarders,omitempty"`
}

// Stream is one stream of a backup.
type Stream struct {
	Name     string          `json:"name"`
	Config   json.RawMessage `json:"config"`
	Messages uint64          `json:"messages"`
	Bytes    int64           `json:"bytes"` // in the file
}

// Messages returns the number of messages in all streams.
func (m *Manifest) Messages() (n uint64) {
	for i := range m.Streams {
		n += m.Streams[i].Messages
	}
	return n
}

// Progress reports how much of a stream has been copied.
type Progress struct {
	Stream   string
	Done, Of uint64 // messages when a stream is saved, bytes otherwise
	Phase    Phase  // empty while [Write] runs
}

// Phase is a step of a restore.
type Phase string

// The phases of a restore, in order. Only a replacement verifies and saves.
const (
	Verifying   Phase = "verifying"
	Saving      Phase = "saving"
	Restoring   Phase = "restoring"
	RollingBack Phase = "rolling back"
)

// fileName returns the name of a stream's entry in the archive.
func fileName(stream string) string { return "streams/" + stream + ".s2" }

var (
	// ErrNoBackup is returned when a file is not a backup, or is truncated.
	ErrNoBackup = errors.New("not a complete Usher backup")
	// ErrDamaged is returned when a part of a backup is missing or fails its checksum.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrNotEmpty is returned when the target already has an installation, or part of one.
	ErrNotEmpty = errors.New("the target already contains an installation")

	// ErrUnchanged is returned, with the cause, when a restore stopped before it
	// deleted or wrote anything.
	ErrUnchanged = errors.New("nothing was changed")
	// ErrTrial is returned, with [ErrUnchanged], when the servers did not accept a
	// trial restore of the backup.
	ErrTrial = errors.New("the trial restore failed")
	// ErrSave is returned, with [ErrUnchanged], when the safety copy could not be written.
	ErrSave = errors.New("cannot save the current installation")
	// ErrRolledBack is returned, with the cause, when a restore failed and the previous
	// installation is back in place.
	ErrRolledBack = errors.New("the restore failed and was rolled back")
	// ErrUnfinished is returned, with the cause, when a restore failed and left no
	// usable installation. Nodes refuse to start until a restore succeeds.
	ErrUnfinished = errors.New("the restore did not finish")
)
