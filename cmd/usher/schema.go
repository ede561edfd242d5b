package main

import (
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/rules/audience"
)

func newSchema(term *terminal) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of a definition",
		Long: `Print the JSON Schema (draft 7) of an audience definition, for completion and
validation in an editor. With the YAML language server, start a file with

  # yaml-language-server: $schema=audience.schema.json

Only usher validate checks references between audiences.`,
		Example: "  usher schema > audience.schema.json",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := term.out.Write(audience.Schema())
			return err
		},
	}
}
