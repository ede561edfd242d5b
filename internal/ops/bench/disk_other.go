//go:build !linux

package bench

func isRAMDisk(string) bool { return false }
