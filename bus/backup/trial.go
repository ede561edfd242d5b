package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"
	"github.com/nats-io/nats.go/jetstream"
)

// trialPrefix begins the names of the temporary streams of a trial restore.
const trialPrefix = "USHER_TRIAL_"

// footprint is the storage that streams take, summed over their replicas.
type footprint struct{ stored, reserved int64 }

// trial restores every stream under a temporary name beside the current installation,
// which proves that the servers accept the backup's format, settings and size.
//
// Deleting the installation will free its storage, so trial copies up to that size are
// deleted at once and only the excess is held together. The trial therefore needs free
// space for the largest stream and for that excess, not for a second installation.
func (r *restorer) trial(ctx context.Context, parts []string) (err error) {
	if err := r.deleteTrials(ctx); err != nil { // of a process that was killed
		return err
	}
	defer func() { err = errors.Join(err, r.deleteTrials(context.WithoutCancel(ctx))) }()
	var credit footprint
	for _, name := range parts {
		used, err := r.footprint(ctx, name)
		if err != nil {
			return err
		}
		credit.stored, credit.reserved = credit.stored+used.stored, credit.reserved+used.reserved
	}
	for i := range r.file.Manifest.Streams {
		s := &r.file.Manifest.Streams[i]
		if err := r.trialStream(ctx, s, &credit); err != nil {
			return fmt.Errorf("restore %s: %w", s.Name, err)
		}
	}
	if credit.reserved >= 0 {
		return nil
	}
	replicas := r.replicas(r.file)
	return r.conn.Restoration().Reserve(ctx, trialPrefix+"RESERVED", -credit.reserved/int64(replicas), replicas)
}

// trialStream restores one stream and charges it to credit.
func (r *restorer) trialStream(ctx context.Context, s *Stream, credit *footprint) error {
	config, err := r.config(s)
	if err != nil {
		return err
	}
	name := trialPrefix + s.Name
	config["subjects"], config["max_bytes"] = r.conn.Restoration().PausedSubjects(name), -1
	delete(config, "republish")
	produce := func(to io.Writer) error {
		if hasConsumers(s.Name) {
			return r.read(r.file, s, Verifying, to, copyMuted)
		}
		return r.read(r.file, s, Verifying, to, copyRaw)
	}
	if err = upload(ctx, r.conn, name, config, produce); errors.Is(err, errUnlimited) && s.settings().MaxBytes > 0 {
		config["max_bytes"] = s.settings().MaxBytes
		err = upload(ctx, r.conn, name, config, produce)
	}
	if err != nil {
		return err
	}
	used, err := r.footprint(ctx, name)
	if err != nil {
		return err
	}
	credit.reserved -= max(s.settings().MaxBytes, 0) * int64(r.replicas(r.file))
	if used.reserved == 0 { // else the reservation covers its messages
		if used.stored > credit.stored {
			return nil
		}
		credit.stored -= used.stored
	}
	return r.conn.Restoration().DeleteStream(ctx, name)
}

func (r *restorer) footprint(ctx context.Context, stream string) (footprint, error) {
	state, err := r.conn.StreamState(ctx, stream)
	if err != nil {
		return footprint{}, fmt.Errorf("stream %s: %w", stream, err)
	}
	config := (&Stream{Config: state.Config}).settings()
	replicas := int64(max(config.Replicas, 1))
	return footprint{stored: int64(state.Bytes) * replicas, reserved: max(config.MaxBytes, 0) * replicas}, nil
}

// settings returns the stream's configuration, or the zero value if it is invalid,
// which [restorer.config] reports.
func (s *Stream) settings() (config jetstream.StreamConfig) {
	_ = json.Unmarshal(s.Config, &config)
	return config
}

func (r *restorer) deleteTrials(ctx context.Context) error {
	names, err := r.conn.Restoration().StreamNames(ctx)
	for _, name := range names {
		if strings.HasPrefix(name, trialPrefix) {
			err = errors.Join(err, r.conn.Restoration().DeleteStream(ctx, name))
		}
	}
	return err
}

// copyMuted copies a stream's archive and redirects its push consumers, which would
// otherwise deliver from the trial stream to their live subscribers.
func copyMuted(to io.Writer, from io.Reader) error {
	in, packed := archive.NewReader(s2.NewReader(from)), s2.NewWriter(to, s2.WriterConcurrency(1))
	out := &archiveWriter{archive: archive.NewWriter(packed)}
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return errors.Join(out.archive.Close(), packed.Close())
		}
		if err != nil {
			return err
		}
		data, err := io.ReadAll(in)
		if err != nil {
			return err
		}
		var c consumerState
		if h.Sequence == 0 && json.Unmarshal(data, &c) == nil && c.Config.DeliverSubject != "" {
			c.Config.DeliverSubject = "usher.restore.muted"
			err = out.json(h.Name, c)
		} else {
			err = out.write(h, data)
		}
		if err != nil {
			return err
		}
	}
}
