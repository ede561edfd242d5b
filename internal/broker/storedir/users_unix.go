//go:build unix

package storedir

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// users returns the names of a file's owner and of this process's user.
func users(file string) (owner, self string, known bool) {
	var info syscall.Stat_t
	if syscall.Stat(file, &info) != nil {
		return "", "", false
	}
	return userName(int(info.Uid)), userName(os.Geteuid()), true
}

// userName returns the number for a user without a name, as in a container.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

// deniesCreation reports whether this process may not create a file in a directory.
func deniesCreation(dir string) bool {
	const write = 2 // W_OK
	return errors.Is(syscall.Access(dir, write), fs.ErrPermission)
}
