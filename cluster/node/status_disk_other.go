//go:build !linux && !darwin

package node

// diskUsage returns zeros: the usage is unknown on this system.
func diskUsage(string) (used, free uint64) { return 0, 0 }
