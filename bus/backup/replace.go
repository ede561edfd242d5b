package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/usher-audiences/usher/bus"
)

// ReplaceOptions configures [File.ReplaceWith].
type ReplaceOptions struct {
	// SavePath is a new file for the safety copy of the current installation, which is
	// an ordinary backup. The file exists afterwards if anything was deleted. Required.
	SavePath string
	// CheckIdle returns an error if a node is running. It is called at the start, and
	// again once nodes can no longer start. Nil skips the check.
	CheckIdle func(context.Context) error
	// Discarding is told what the replacement will discard, before anything is written. If that cannot be counted,
	// it gets the error and the replacement continues, because damage is a reason to restore. It may be nil.
	Discarding func(Discarded, error)
	// Progress is called as streams are copied. It may be nil.
	Progress func(Progress)
	// Erasures adds to the current installation's erasure list, which is always carried over.
	Erasures ErasureOptions
}

// Replace is [File.ReplaceWith] with a temporary safety copy, which it keeps only if the
// error wraps [ErrUnfinished]. The caller must have stopped all nodes.
func (f *File) Replace(ctx context.Context, conn *bus.Conn, progress func(Progress)) error {
	path := filepath.Join(os.TempDir(), "usher-before-restore-"+rand.Text()+".zip")
	err := f.ReplaceWith(ctx, conn, ReplaceOptions{SavePath: path, Progress: progress})
	if !errors.Is(err, ErrUnfinished) {
		_ = os.Remove(path) // absent if nothing was deleted
	}
	return err
}

// ReplaceWith is [File.Restore] for servers that may have an installation. It
//
//  1. restores the backup under temporary names, to prove that the servers accept it;
//  2. pauses the logs and writes a safety copy of the installation;
//  3. sets a marker that keeps nodes from starting;
//  4. deletes the installation, restores the backup and applies the erasure list;
//  5. resumes the logs and removes the marker.
//
// If step 4 fails or ctx ends during it, the safety copy is restored, regardless of ctx.
// The error wraps [ErrUnchanged], [ErrRolledBack] or [ErrUnfinished], and the cause.
func (f *File) ReplaceWith(ctx context.Context, conn *bus.Conn, options ReplaceOptions) error {
	if options.CheckIdle == nil {
		options.CheckIdle = func(context.Context) error { return nil }
	}
	r := &replacer{restorer: newRestorer(f, conn, options.Progress), options: options}
	r.erasures = options.Erasures
	parts, err := r.inspect(ctx)
	if err == nil {
		err = options.CheckIdle(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnchanged, err)
	}
	if !slices.ContainsFunc(bus.PossibleStreams(), func(name string) bool { return slices.Contains(parts, name) }) {
		return r.restoreEmpty(ctx)
	}
	if options.Discarding != nil {
		options.Discarding(r.discarded(ctx, parts))
	}
	saved, err := r.prepare(ctx, parts)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnchanged, err)
	}
	defer func() { _ = saved.Close() }() // read only
	if err := r.load(ctx); err != nil {
		return r.rollBack(context.WithoutCancel(ctx), saved, err)
	}
	return r.commit(context.WithoutCancel(ctx))
}

type replacer struct {
	*restorer
	options ReplaceOptions
	// resumed is set if an earlier restore left its marker. The streams are then not a
	// whole installation, so going back to them must keep the marker.
	resumed bool
}

// prepare performs steps 1 to 3 and returns the safety copy. If it fails it undoes them.
func (r *replacer) prepare(ctx context.Context, parts []string) (saved *File, err error) {
	err = r.conn.Restoration().Check(ctx)
	r.resumed = errors.Is(err, bus.ErrRestoreIncomplete)
	if err != nil && !r.resumed {
		return nil, err
	}
	path, err := filepath.Abs(r.options.SavePath)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSave, err)
	}
	out, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSave, err)
	}
	defer func() {
		_ = out.Close() // save has synced it, or it is removed
		if err != nil {
			err = errors.Join(err, os.Remove(path))
		}
	}()
	if err := r.trial(ctx, parts); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrTrial, err)
	}
	if saved, err = r.save(ctx, out, parts); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrSave, err), r.release(context.WithoutCancel(ctx)))
	}
	host, _ := os.Hostname() // only a hint for the operator
	if err = r.begin(ctx, fmt.Sprintf("; the previous installation is saved in %s on %s", path, host)); err == nil {
		err = r.options.CheckIdle(ctx)
	}
	if err == nil {
		err = r.conn.Restoration().KeepOwnErasures(ctx, r.file.Manifest.Partitions)
	}
	if err != nil {
		return nil, errors.Join(err, r.release(context.WithoutCancel(ctx)), saved.Close())
	}
	return saved, nil
}

// save pauses the logs, writes the streams that exist, and reads the file back. An
// installation that has lost streams is a common reason to restore.
func (r *replacer) save(ctx context.Context, out *os.File, parts []string) (*File, error) {
	if err := r.conn.Restoration().PauseLogs(context.WithoutCancel(ctx)); err != nil { // an abandoned update could outlast the undo
		return nil, err
	}
	names := slices.DeleteFunc(bus.PossibleStreams(), func(name string) bool { return !slices.Contains(parts, name) })
	inst, err := r.conn.Installation(ctx)
	if bus.Passes(err) {
		return nil, err
	}
	m := &Manifest{Partitions: inst.Partitions}
	m.Partial = err != nil || slices.ContainsFunc(inst.Streams(), func(name string) bool { return !slices.Contains(parts, name) })
	if !m.Partial {
		names = inst.Streams() // without the second copy of an interrupted migration
	}
	err = write(ctx, r.conn, out, m, names, func(p Progress) {
		p.Phase = Saving
		r.progress(p)
	})
	if err == nil {
		err = out.Sync()
	}
	if err != nil {
		return nil, err
	}
	return Open(out.Name())
}

// release reopens the previous installation, unless an earlier restore had closed it.
func (r *replacer) release(ctx context.Context) error {
	if r.resumed {
		return nil
	}
	return r.reopen(ctx)
}

// rollBack restores the safety copy after cause has stopped the restore.
func (r *replacer) rollBack(ctx context.Context, saved *File, cause error) error {
	err := r.overwrite(ctx, saved, RollingBack)
	if err == nil {
		err = r.release(ctx)
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w; the rollback failed too: %w; the previous installation is saved in %s", ErrUnfinished, cause, err, r.options.SavePath)
	case r.resumed:
		return fmt.Errorf("%w: %w", ErrUnfinished, cause)
	default:
		return fmt.Errorf("%w: %w", ErrRolledBack, cause)
	}
}
