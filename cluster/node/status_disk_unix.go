//go:build linux || darwin

package node

import "syscall"

// diskUsage returns the used and available bytes of a directory's file system, or zeros if they are unknown.
func diskUsage(dir string) (used, free uint64) {
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) != nil {
		return 0, 0
	}
	return (fs.Blocks - fs.Bfree) * uint64(fs.Bsize), fs.Bavail * uint64(fs.Bsize)
}
