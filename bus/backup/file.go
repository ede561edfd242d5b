package backup

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// File is an open backup.
type File struct {
	Manifest Manifest

	zip *zip.ReadCloser
}

// Open opens a backup and verifies its checksums. The error wraps [ErrNoBackup] or
// [ErrDamaged] if the file is readable but unusable.
func Open(path string) (*File, error) {
	z, err := zip.OpenReader(path)
	if errors.Is(err, zip.ErrFormat) {
		return nil, fmt.Errorf("%s: %w", path, ErrNoBackup)
	}
	if err != nil {
		return nil, err
	}
	f := &File{zip: z}
	if err := f.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), z.Close())
	}
	return f, nil
}

// Close closes the file.
func (f *File) Close() error { return f.zip.Close() }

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
