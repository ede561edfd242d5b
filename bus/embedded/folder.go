package embedded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// ErrStrange is returned for a data directory that has files and no data of a server.
var ErrStrange = errors.New("the directory is not empty and holds no installation")

// lockFile is in every data directory.
const lockFile = "usher.lock"

// checkFolder refuses to begin among somebody else's files: the directory is then
// most likely not the one that was meant.
func checkFolder(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == name })
	}
	if has(server.JetStreamStoreDir) {
		return nil
	}
	for _, e := range entries {
		if name := e.Name(); name != lockFile && name != "lost+found" { // the latter is in the root of a volume
			return fmt.Errorf("%w (found %s): pass --data with an empty or new directory, or with an existing installation's",
				ErrStrange, name)
		}
	}
	return nil
}
