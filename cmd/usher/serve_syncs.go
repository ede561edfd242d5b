package main

import (
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/source/traitsync"
)

// syncSourceFlags name the connections and directories that stored syncs may read on this node.
type syncSourceFlags struct {
	connections, directories []string
}

func (s *syncSourceFlags) add(f *pflag.FlagSet) {
	f.StringSliceVar(&s.connections, "sync-connection", nil,
		"let stored syncs read a database or S3 prefix whose URL is in the environment, `NAME=VARIABLE`, or in a file, NAME=file:PATH; may be repeated")
	f.StringSliceVar(&s.directories, "sync-directory", nil, "let stored syncs read the files in a directory: `NAME=PATH`; may be repeated")
}

func (s *syncSourceFlags) catalog(con *console) (*traitsync.Catalog, error) {
	catalog := new(traitsync.Catalog)
	for _, binding := range s.connections {
		if err := catalog.AddConnection(binding, con.env); err != nil {
			return nil, usagef("--sync-connection: %w", err)
		}
	}
	for _, binding := range s.directories {
		if err := catalog.AddDirectory(binding); err != nil {
			return nil, usagef("--sync-directory: %w", err)
		}
	}
	return catalog, nil
}
