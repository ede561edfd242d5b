//go:build !unix

package migrate

import "os"

// lock does nothing: nodes do not lock their directory on these systems.
func lock(*os.File) error { return nil }

func syncDirectory(string) error { return nil }
