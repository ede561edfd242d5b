package embedded

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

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
		if isNonEmpty(settings) && isNonEmpty(checksum) || !slices.ContainsFunc(blocks, isNonEmpty) {
			continue
		}
		for _, name := range []string{settings, checksum} { // otherwise the server would keep the broken files
			if gone := os.Remove(name); !errors.Is(gone, fs.ErrNotExist) {
				err = errors.Join(err, gone)
			}
		}
		unread = append(unread, stream.Name())
	}
	return unread, err
}

// isNonEmpty reports whether a file exists and is not empty.
func isNonEmpty(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Size() > 0
}
