package embedded

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/usher-audiences/usher/internal/wire/filelock"
)

// takeLock keeps a second process out of a data directory until the file is closed. The file holds the
// process id, so that the second process can name the first.
func takeLock(path string) (*os.File, error) {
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
