//go:build !unix

package embedded

// filesMax returns 0: the limit on open files is unknown on this system.
func filesMax() int { return 0 }
