//go:build !unix

package traitsync

import "os"

// takeLock only marks the directory here: two processes are not kept apart.
func takeLock(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o640)
}
