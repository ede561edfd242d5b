//go:build unix

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

const rootUser = 0

// keepingOwner calls do. If root does that in another user's directory, it then gives that user and the directory's
// group the files that do has created, also if do has failed. It follows no link below dir, and changes no mode.
func keepingOwner(dir string, do func() error) error {
	if os.Geteuid() != rootUser {
		return do()
	}
	info, err := os.Stat(dir)
	if err != nil || status(info).Uid == rootUser { // do creates the directory, or reports the error
		return do()
	}
	tree, err := os.OpenRoot(dir)
	if err != nil {
		return do()
	}
	defer func() { _ = tree.Close() }() // read only

	older := make(map[string]bool)
	for _, name := range ownedByRoot(tree) {
		older[name] = true
	}
	failure := do()
	owner := status(info)
	// A directory comes after its contents, so that its new owner cannot change those meanwhile.
	for _, name := range slices.Backward(ownedByRoot(tree)) {
		if older[name] {
			continue
		}
		// The server deletes a removed stream's files in the background, even after it has stopped.
		if err := giveFile(tree, name, owner); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(failure, fmt.Errorf("%s belongs to the user %d, and this process runs as root, but cannot give that user its new files: %w; "+
				"before you start the node, run `chown -R %[2]d:%[4]d %[1]s`", dir, owner.Uid, err, owner.Gid))
		}
	}
	return failure
}

// ownedByRoot lists root's directories and regular files in a tree, each directory before its contents. It passes
// over what it cannot read, which a node's start then reports.
func ownedByRoot(tree *os.Root) (names []string) {
	_ = fs.WalkDir(tree.FS(), ".", func(name string, _ fs.DirEntry, _ error) error {
		if info, err := tree.Lstat(name); err == nil && mayGive(info) {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// mayGive reports whether a file is root's, and neither a symbolic link nor a further name of a file elsewhere.
func mayGive(info fs.FileInfo) bool {
	onlyName := info.Mode().IsRegular() && status(info).Nlink == 1
	return status(info).Uid == rootUser && (info.IsDir() || onlyName)
}

// giveFile changes the owner of a file through its descriptor, because the directory's owner could replace the name.
func giveFile(tree *os.Root, name string, owner *syscall.Stat_t) error {
	file, err := tree.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read only
	opened, err := file.Stat()
	if err != nil {
		return err
	}
	named, err := tree.Lstat(name)
	if err != nil {
		return err
	}
	if !os.SameFile(opened, named) || !mayGive(opened) {
		return nil
	}
	return file.Chown(int(owner.Uid), int(owner.Gid))
}

func status(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }
