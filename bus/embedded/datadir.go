package embedded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/internal/base/filelock"
)

// ErrStrange is returned for a data directory that is not empty and holds no server data.
var ErrStrange = errors.New("the directory is not empty and holds no installation")

// lockFile is in every data directory.
const lockFile = "usher.lock"

// checkDataDir refuses a directory with unrelated files, which is probably the wrong one.
func checkDataDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == server.JetStreamStoreDir }) {
		return nil
	}
	for _, e := range entries {
		if name := e.Name(); name != lockFile && name != "lost+found" { // a volume's root has lost+found
			return fmt.Errorf("%w (found %s): pass --data with an empty or new directory, or with an existing installation's",
				ErrStrange, name)
		}
	}
	return nil
}

// takeLock keeps a second process out of a data directory until the file is closed. The file holds the
// process id, so that the second process can name the first.
func takeLock(path string) (*filelock.File, error) {
	f, err := filelock.Open(path, ErrInUse)
	if errors.Is(err, ErrInUse) {
		owner, _ := os.ReadFile(path)
		return nil, fmt.Errorf("%w (pid %s): stop it, or pass another directory with --data", ErrInUse, owner)
	}
	if err != nil {
		return nil, err
	}
	if err = f.Truncate(0); err == nil {
		_, err = f.WriteString(strconv.Itoa(os.Getpid()))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// removeBrokenSettings removes the unreadable settings of streams that have messages, and returns their
// names. A power loss empties recently written files, and the server then ignores the stream although its
// messages are intact.
func removeBrokenSettings(data string) (unread []string, err error) {
	dir := filepath.Join(data, server.JetStreamStoreDir, server.DEFAULT_GLOBAL_ACCOUNT, "streams")
	streams, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, stream := range streams {
		settings := filepath.Join(dir, stream.Name(), server.JetStreamMetaFile)
		checksum := filepath.Join(dir, stream.Name(), server.JetStreamMetaFileSum)
		blocks, _ := filepath.Glob(filepath.Join(dir, stream.Name(), "msgs", "*.blk")) // the pattern is valid
		intact := isNonEmpty(settings) && isNonEmpty(checksum)
		if intact || !slices.ContainsFunc(blocks, isNonEmpty) {
			continue
		}
		err = errors.Join(err, os.RemoveAll(settings), os.RemoveAll(checksum)) // otherwise the server would keep the broken files
		unread = append(unread, stream.Name())
	}
	return unread, err
}

// isNonEmpty reports whether a file exists and is not empty.
func isNonEmpty(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Size() > 0
}
