package program

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

const unsharedVariable = "UNSHARED_USHER"

// UnsharedBinary returns the path of the program that [RunUnshared] has built.
func UnsharedBinary() string { return os.Getenv(unsharedVariable) }

// RunUnshared builds a program, and then runs the tests in new network, mount and process namespaces, so that they
// reach nothing else and leave no process behind. Their loopback interface is down. It needs root on Linux, and
// returns the exit code for TestMain.
func RunUnshared(m *testing.M, source string) int {
	if UnsharedBinary() != "" && os.Getpid() == 1 {
		return m.Run()
	}
	err := restartUnshared(source)
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}

func restartUnshared(source string) error {
	if os.Geteuid() != 0 {
		return errors.New("these tests create namespaces: run them as root")
	}
	binary, err := Build(source)
	if err != nil {
		return err
	}
	cmd := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
	cmd.Args = append(cmd.Args, os.Args...)
	cmd.Env = append(os.Environ(), unsharedVariable+"="+binary, "PATH="+os.Getenv("PATH")+":/usr/sbin")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = DieWithParent()
	return errors.Join(cmd.Run(), os.RemoveAll(filepath.Dir(binary)))
}
