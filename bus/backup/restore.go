package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// Restore restores the backup onto servers that have no installation and reports its
// progress. It needs a node's credentials. Unless [File.Moved] is set, destinations come back
// paused, and the installation gets a new id.
//
// The error wraps [ErrUnchanged] with a cause such as [ErrNotEmpty], [bus.ErrMapping],
// [bus.ErrServerVersion] or nats.ErrPermissionViolation, or else [ErrUnfinished].
func (f *File) Restore(ctx context.Context, conn *bus.Conn, progress func(Progress)) error {
	return f.RestoreWith(ctx, conn, progress, ErasureOptions{})
}

// ErasureOptions configures how a restore erases users again, before nodes can start. A
// [Manifest.Partial] file is restored as it is.
type ErasureOptions struct {
	// List is applied besides the list of an installation that is replaced. It may be nil.
	List *bus.Erasures
	// Applied receives how many ids the lists have and how many users were erased. It may be nil.
	Applied func(listed, erased int)
}

// RestoreWith is [File.Restore] with an erasure list.
func (f *File) RestoreWith(ctx context.Context, conn *bus.Conn, progress func(Progress), erasures ErasureOptions) error {
	r := newRestorer(f, conn, progress)
	r.erasures = erasures
	parts, err := r.inspect(ctx)
	if err == nil && len(parts) > 0 {
		err = fmt.Errorf("%w (stream %s)", ErrNotEmpty, parts[0])
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnchanged, err)
	}
	return r.restoreEmpty(ctx)
}

// restorer restores one file over one connection.
type restorer struct {
	file      *File
	conn      *bus.Conn
	progress  func(Progress)
	clustered bool
	erasures  ErasureOptions
}

func newRestorer(f *File, conn *bus.Conn, progress func(Progress)) *restorer {
	if progress == nil {
		progress = func(Progress) {}
	}
	return &restorer{file: f, conn: conn, progress: progress, clustered: conn.NATS().ConnectedClusterName() != ""}
}

// inspect makes the checks that write nothing and returns the installation's streams.
func (r *restorer) inspect(ctx context.Context) (parts []string, err error) {
	if r.file.Moved && !r.file.Manifest.Stopped {
		return nil, errors.New("a move needs a backup by `usher backup --stopped DIR`, because a running node may have sent more since")
	}
	if err := checkPermission(r.conn.NATS()); err != nil {
		return nil, err
	}
	if err := r.conn.CheckServerVersion(); err != nil {
		return nil, err
	}
	if !r.file.Manifest.Partial { // it may lack logs
		if err := r.conn.CheckMapping(ctx, r.file.Manifest.Partitions); err != nil {
			return nil, err
		}
	}
	return r.conn.Parts(ctx)
}

// restoreEmpty restores where there is nothing to save. After a failure it deletes the
// partial streams and leaves the marker, so that no node starts an empty installation.
func (r *restorer) restoreEmpty(ctx context.Context) error {
	if err := r.begin(ctx, ""); err != nil {
		return fmt.Errorf("%w: %w", ErrUnfinished, err)
	}
	if err := r.load(ctx); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrUnfinished, err), r.conn.Restoration().Clear(context.WithoutCancel(ctx)))
	}
	return r.commit(context.WithoutCancel(ctx))
}

// load restores the file's streams, assigns the id, pauses their destinations and applies the erasure lists.
func (r *restorer) load(ctx context.Context) error {
	if list := r.erasures.List; list != nil {
		if err := r.conn.Restoration().KeepErasures(ctx, list); err != nil {
			return err
		}
	}
	if err := r.overwrite(ctx, r.file, Restoring); err != nil || r.file.Manifest.Partial {
		return err
	}
	if !r.file.Moved {
		if err := r.conn.Restoration().AssignIdentity(ctx); err != nil {
			return err
		}
		if err := r.conn.Restoration().PauseTriggers(ctx, r.file.Manifest.Ended); err != nil {
			return err
		}
		if err := r.conn.Restoration().MarkModels(ctx); err != nil {
			return err
		}
	}
	if err := r.conn.Restoration().DiscardLocalCopies(ctx); err != nil {
		return err
	}
	if err := r.conn.Restoration().ResetBarrier(ctx); err != nil {
		return err
	}
	listed, erased, err := r.conn.Restoration().ApplyErasures(ctx)
	if err == nil && r.erasures.Applied != nil {
		r.erasures.Applied(listed, erased)
	}
	return err
}

// begin sets the marker that keeps nodes from starting.
func (r *restorer) begin(ctx context.Context, detail string) error {
	note := "started at " + time.Now().UTC().Format(time.RFC3339) + detail
	return r.conn.Restoration().Begin(context.WithoutCancel(ctx), note, r.replicas(r.file))
}

// overwrite deletes the installation's streams and creates those of a file. The logs
// stay paused, so that they acknowledge no event that a rollback would delete.
func (r *restorer) overwrite(ctx context.Context, f *File, phase Phase) error {
	if err := r.conn.Restoration().Clear(context.WithoutCancel(ctx)); err != nil { // an abandoned delete could hit a restored stream
		return err
	}
	for i := range f.Manifest.Streams {
		s := &f.Manifest.Streams[i]
		config, err := r.config(s)
		if err == nil {
			if f.Moved {
				config["num_replicas"] = r.replicas(f)
			}
			if isLog(s.Name) {
				config["subjects"] = r.conn.Restoration().PausedSubjects(s.Name)
			}
			err = upload(ctx, r.conn, s.Name, config, func(to io.Writer) error { return r.read(f, s, phase, to, copyRaw) })
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w", s.Name, err)
		}
	}
	return r.conn.Restoration().CreateClusterBuckets(ctx, r.replicas(f))
}

// commit opens the restored installation to producers and nodes. There is no rollback
// from here on, because the logs accept events.
func (r *restorer) commit(ctx context.Context) error {
	if err := r.reopen(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrUnfinished, err)
	}
	if r.file.Manifest.Partial {
		return nil
	}
	inst, err := r.conn.Install(ctx, bus.Installation{Replicas: r.replicas(r.file)})
	if err != nil {
		return fmt.Errorf("all streams are restored, but checking the installation failed: %w", err)
	}
	r.conn.Restoration().BalanceShards(ctx, &inst)
	return nil
}

func (r *restorer) reopen(ctx context.Context) error {
	if err := r.conn.Restoration().ResumeLogs(ctx); err != nil {
		return err
	}
	return r.conn.Restoration().End(ctx)
}

const movedReplicas = 3

// replicas is the number of replicas that a file's streams get on these servers.
func (r *restorer) replicas(f *File) int {
	if !r.clustered {
		return 1
	}
	if f.Moved { // NATS can stall when it adds replicas to a restored stream
		return movedReplicas
	}
	return max(f.Manifest.Streams[0].settings().Replicas, 1)
}

// config returns a stream's configuration for these servers.
func (r *restorer) config(s *Stream) (config streamConfig, err error) {
	decoder := json.NewDecoder(bytes.NewReader(s.Config))
	decoder.UseNumber()
	if err := decoder.Decode(&config); err != nil || config == nil {
		return nil, errors.Join(fmt.Errorf("%w: invalid stream configuration", ErrDamaged), err)
	}
	if !r.clustered {
		config["num_replicas"] = 1
	}
	if s.settings().MaxMsgSize == bus.FencedMessageSize { // saved during a migration, which starts over
		config["max_msg_size"] = -1
	}
	return config, nil
}

// read passes a stream's archive to transfer and reports the progress.
func (r *restorer) read(f *File, s *Stream, phase Phase, to io.Writer, transfer func(io.Writer, io.Reader) error) error {
	entry, err := f.zip.Open(fileName(s.Name))
	if err != nil {
		return err
	}
	from := &progressReader{from: entry, progress: r.progress, at: Progress{Stream: s.Name, Of: uint64(s.Bytes), Phase: phase}}
	return errors.Join(transfer(to, from), entry.Close())
}

func copyRaw(to io.Writer, from io.Reader) error {
	_, err := io.Copy(to, from)
	return err
}
