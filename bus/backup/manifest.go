package backup

import (
	"encoding/json"
	"time"
)

const (
	manifestName = "backup.json"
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
