package embedded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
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
	has := func(name string) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == name })
	}
	if has(server.JetStreamStoreDir) {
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
