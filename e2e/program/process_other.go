//go:build !linux

package program

import "syscall"

// DieWithParent does nothing outside Linux; the tests' cleanup ends the programs.
func DieWithParent() *syscall.SysProcAttr { return nil }

// AwaitStopped does not wait outside Linux.
func AwaitStopped(int) error { return nil }
