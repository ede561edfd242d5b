package nodeconfig

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// The test runs itself in a new process, which prints the environment that its imports have left.
func TestImportLeavesTheEnvironmentUnchanged(t *testing.T) {
	t.Parallel()
	const child, prefix = "USHER_TEST_PRINT_ENVIRONMENT", "variable "
	if os.Getenv(child) != "" {
		for _, variable := range os.Environ() {
			fmt.Println(prefix + variable)
		}
		return
	}
	home := t.TempDir()
	for _, own := range [][]string{
		nil,
		{"SF_TEMPORARY_CREDENTIAL_CACHE_DIR=" + home, "SF_DISABLE_MINICORE=false", "SNOWFLAKE_RUNNING_INSIDE_SPCS=true"},
	} {
		program := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		program.Env = append([]string{child + "=true", "HOME=" + home}, own...)
		out, err := program.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		var got []string
		for line := range strings.SplitSeq(string(out), "\n") {
			if variable, ok := strings.CutPrefix(line, prefix); ok {
				got = append(got, variable)
			}
		}
		if want := program.Environ(); !slices.Equal(got, want) {
			t.Errorf("got the environment %q, want %q", got, want)
		}
	}
	if files, err := os.ReadDir(home); err != nil || len(files) > 0 {
		t.Errorf("got %v (%v) in the home directory, want nothing", files, err)
	}
}
