//go:build !unix && !windows

package filelock

import "os"

func lock(*os.File, error) error { return nil }

func unlock(*os.File) error { return nil }
