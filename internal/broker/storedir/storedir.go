// Package storedir checks and repairs a NATS server's directory before the server starts.
//
// A server that cannot open a file only logs that, and starts without the stream or consumer. Such files remain after
// a run as another user, such as root.
package storedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// streamsDir is the directory below which the server stores everything.
const streamsDir = "jetstream"

// Check returns an error if this process is denied the directory, its lock file or any file of the server. The error
// wraps [fs.ErrPermission], and names the file and its owner. Other failures are left to the server. It changes nothing.
func Check(dir, lockFile string) error {
	denied := firstDenied(dir, lockFile)
	if denied == "" {
		return nil
	}
	owner, self, known := users(denied)
	if !known {
		return fmt.Errorf("open %s: %w; give this user access to all of %s", denied, fs.ErrPermission, dir)
	}
	remedy := fmt.Sprintf("run `chown -R %s %s` as root", self, dir)
	switch {
	case owner == self:
		remedy = fmt.Sprintf("run `chmod -R u+rwX %s`", dir)
	case os.Geteuid() == 0: // without root's capabilities, as in a container
		remedy = "run this command as " + owner
	}
	return fmt.Errorf("open %s: %w: it belongs to the user %s, and this process runs as %s; nothing was changed: %s",
		denied, fs.ErrPermission, owner, self, remedy)
}

// firstDenied returns the path of the first file or directory that is denied, or "".
func firstDenied(dir, lockFile string) (denied string) {
	if _, err := os.ReadDir(dir); errors.Is(err, fs.ErrPermission) {
		return dir
	}
	if _, err := os.Lstat(filepath.Join(dir, lockFile)); err != nil && deniesCreation(dir) {
		return dir
	}
	visit := func(name string, entry fs.DirEntry, err error) error {
		if path.Base(name) == "lost+found" { // at a volume's root
			return fs.SkipDir
		}
		file := filepath.Join(dir, name)
		if err == nil && entry.Type().IsRegular() {
			err = tryOpen(file)
		}
		if errors.Is(err, fs.ErrPermission) {
			denied = file
			return err
		}
		return nil
	}
	for _, root := range []string{lockFile, streamsDir} {
		if fs.WalkDir(os.DirFS(dir), root, visit) != nil {
			break
		}
	}
	return denied
}

func tryOpen(file string) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return f.Close()
}
