package clusterdir

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	folderMode fs.FileMode = 0o700
	private    fs.FileMode = 0o600
	public     fs.FileMode = 0o644
)

// file is a file to write. Its name is relative.
type file struct {
	name string
	text []byte
	mode fs.FileMode
}

// create fails if the file exists.
func (f file) create(dir string) error {
	path := filepath.Join(dir, f.name)
	if err := os.MkdirAll(filepath.Dir(path), folderMode); err != nil {
		return err
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
	if err != nil {
		return err
	}
	_, err = out.Write(f.text)
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return errors.Join(err, os.Remove(path)) // the next run would keep a partial file
	}
	return nil
}

// replace leaves either the old file or the new one.
func (f file) replace(dir string) error {
	next := file{f.name + ".new", f.text, f.mode}
	path := filepath.Join(dir, next.name)
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := next.create(dir); err != nil {
		return err
	}
	return os.Rename(path, filepath.Join(dir, f.name))
}

// writer adds the missing files to a cluster's folders.
type writer struct {
	Result
	dir    string
	issuer *issuer
}

func (w *writer) complete(f folder, files []file) error {
	for _, wanted := range files {
		wanted.name = filepath.Join(f.path, wanted.name)
		stored, err := os.ReadFile(filepath.Join(w.dir, wanted.name))
		if errors.Is(err, fs.ErrNotExist) {
			err = w.create(wanted)
		} else if !bytes.Equal(stored, wanted.text) {
			w.Kept = append(w.Kept, wanted.name)
		}
		if err != nil {
			return err
		}
	}
	return w.completeCertificates(f)
}

func (w *writer) completeCertificates(f folder) error {
	ca := filepath.Join(f.path, caFile)
	cert := filepath.Join(f.path, certFile)
	key := filepath.Join(f.path, keyFile)
	if !w.has(ca) {
		if err := w.create(file{ca, w.issuer.pem, public}); err != nil {
			return err
		}
	}
	if !w.has(key) {
		if err := os.RemoveAll(filepath.Join(w.dir, cert)); err != nil { // it would not match the new key
			return err
		}
		_, text, err := newKey()
		if err != nil {
			return err
		}
		if err := w.create(file{key, text, private}); err != nil {
			return err
		}
	}
	if w.has(cert) {
		return nil
	}
	stored, err := readKey(filepath.Join(w.dir, key))
	if err != nil {
		return err
	}
	text, err := w.issuer.issue(f, stored)
	if err != nil {
		return err
	}
	w.Expires = w.issuer.expires
	return w.create(file{cert, text, public})
}

func (w *writer) has(name string) bool {
	_, err := os.Lstat(filepath.Join(w.dir, name))
	return !errors.Is(err, fs.ErrNotExist) // any other error shows when the file is used
}

func (w *writer) create(f file) error {
	if err := f.create(w.dir); err != nil {
		return err
	}
	w.Written = append(w.Written, f.name)
	return nil
}
