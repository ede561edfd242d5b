package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// idsBytesMax bounds a file of ids.
const idsBytesMax = 64 << 20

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

// readIDs reads one id per line, in UTF-8 or in UTF-16 with a byte order mark. It skips empty
// lines and the space around an id.
func readIDs(con *console, path string) ([]string, error) {
	in := con.in
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, errors.Unwrap(err)
		}
		defer func() { _ = file.Close() }() // it is only read
		in = file
	}
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(in, utf.BOMOverride(encoding.Nop.NewDecoder())), idsBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(data) > idsBytesMax {
		return nil, fmt.Errorf("larger than %d MB: split it", idsBytesMax>>20)
	}
	var ids []string
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)), "\n") {
		id := strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // as where files were concatenated
		if id == "" {
			continue
		}
		if err := checkID(id); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, errors.New("no id in it")
	}
	return ids, nil
}

// checkID refuses a line that is more likely a row of a table, or misread, than an id.
func checkID(id string) error {
	switch {
	case strings.ContainsRune(id, utf8.RuneError) || strings.ContainsRune(id, 0):
		return errors.New("not UTF-8 text: save the file as UTF-8")
	case strings.ContainsAny(id, `,;"`) || strings.ContainsFunc(id, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) }):
		return errors.New("want one id per line, without commas, semicolons, quotes or invisible characters; give an id that has them as an argument")
	}
	_, err := subject.Encode(id)
	return err
}
