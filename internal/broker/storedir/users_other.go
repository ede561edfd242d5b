//go:build !unix

package storedir

func users(string) (owner, self string, known bool) { return "", "", false }
