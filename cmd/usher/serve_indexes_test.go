package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestIndexMemoryOfZeroIsNotTheDefault(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]int64{"": 0, "--index-memory 0": -1, "--index-memory 2GB": 2 << 30} {
		var flags serveFlags
		cmd := new(cobra.Command)
		flags.add(cmd)
		testutil.Must(t, cmd.ParseFlags(strings.Fields(args)))
		if cfg, err := flags.nodeConfig(nil); cfg.IndexMemory != want || err != nil {
			t.Errorf("%q: got %d and %v, want %d", args, cfg.IndexMemory, err, want)
		}
	}
}
