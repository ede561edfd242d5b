package main

import (
	"errors"
	"os"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/rules/membership"
)

// userKeys returns the ids of the arguments and of a file, if one is named, each once. It
// checks all of them, so that a bad line stops the command before it changes anything.
func userKeys(con *console, args []string, path string) ([]membership.UserKey, error) {
	for _, id := range args {
		if _, err := subject.Encode(id); err != nil {
			return nil, usagef("KEY: %w", err)
		}
	}
	if path != "" {
		more, err := readIDs(con, path)
		if err != nil {
			return nil, usagef("%s: %w", path, err)
		}
		args = append(args, more...)
	}
	if len(args) == 0 {
		return nil, usagef("name at least one KEY, or give --ids FILE")
	}
	var keys []membership.UserKey
	seen := make(map[string]bool, len(args))
	for _, id := range args {
		if !seen[id] {
			seen[id], keys = true, append(keys, membership.UserKey(id))
		}
	}
	return keys, nil
}

// readIDs reads the file of --ids; "-" is standard input.
func readIDs(con *console, path string) ([]string, error) {
	if path == "-" {
		return erasure.ReadIDs(con.in)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer func() { _ = file.Close() }() // it is only read
	return erasure.ReadIDs(file)
}
