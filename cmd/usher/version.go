package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
)

func newVersion(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this program",
		Long: `Print the version of Usher and of Go, the highest level that the build supports,
and its evaluation version. A build from after a release adds "+dev" to its
number. The commit follows if it is known.`,
		Example: "  usher version --json",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			v := node.ThisBuild()
			return term.result(v, "%s", versionLine(v))
		},
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return cmd
}

func versionLine(v node.Build) string {
	commit := ""
	if short := fmt.Sprintf("%.8s", v.Commit); !strings.Contains(v.Version, short) {
		commit = "commit " + short + ", "
	}
	return fmt.Sprintf("usher %s (%s%s, level %d, evaluation %d)", v.Version, commit, v.Go, v.MaxLevel, v.Evaluation)
}
