//go:build !unix

package migrate

func syncDirectory(string) error { return nil }
