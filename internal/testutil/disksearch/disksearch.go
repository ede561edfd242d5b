// Package disksearch lets tests search a NATS server's files for data that must have been erased.
package disksearch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klauspost/compress/s2"
)

// A compressed block is this header, the original size as a varint, an S2 stream and a checksum.
const (
	compressedHeader = "cmp\x01"
	checksumSize     = 8
)

// Count returns how often a text occurs in the files below dir, and how many of those
// occurrences are in compressed blocks. The server may be running.
func Count(dir, text string) (all, compressed int, err error) {
	err = filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !entry.IsDir() {
			data, err = os.ReadFile(name)
		}
		if errors.Is(err, fs.ErrNotExist) { // the server has removed it meanwhile
			return nil
		}
		if rest, ok := bytes.CutPrefix(data, []byte(compressedHeader)); ok && err == nil {
			if data, err = decompress(rest); err != nil && filepath.Ext(name) == ".blk" {
				return fmt.Errorf("%s: %w", name, err)
			}
			err = nil // a temporary file may be incomplete
			compressed += bytes.Count(data, []byte(text))
		}
		all += bytes.Count(data, []byte(text))
		return err
	})
	return all, compressed, err
}

func decompress(block []byte) ([]byte, error) {
	_, n := binary.Uvarint(block)
	if n <= 0 || len(block) < n+checksumSize {
		return nil, io.ErrUnexpectedEOF
	}
	return io.ReadAll(s2.NewReader(bytes.NewReader(block[n : len(block)-checksumSize])))
}
