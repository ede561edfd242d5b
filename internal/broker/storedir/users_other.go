//go:build !unix

package storedir

func users(string) (owner, self string, known bool) { return "", "", false }

func deniesCreation(string) bool { return false }
