package storedir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// A stream's messages are in numbered files. When the server begins 8.blk, it compresses 7.blk. If a power loss then
// takes all of 8.blk, nats-server 2.15.3 appends plain records to the compressed 7.blk, and can never read that again.

// The layout of a record. Its header begins with the record's length.
const (
	headerBytes   = 22
	checksumBytes = 8
	hasHeadersBit = 1 << 31 // in the length
)

// Repair decompresses each stream's newest compressed file if no whole record follows it. The caller holds the
// directory's lock, and has not started the server. A file that cannot be repaired is logged, and left to the server.
func Repair(dir string, log *slog.Logger) {
	streams, _ := fs.Glob(os.DirFS(dir), streamsDir+"/*/streams/*/msgs") // the pattern is valid
	for _, stream := range streams {
		file := compressedTail(filepath.Join(dir, stream))
		if file == "" {
			continue
		}
		if err := decompress(file); err != nil {
			log.Error("a stream's last file could not be decompressed", "file", file, "err", err)
			continue
		}
		log.Info("decompressed a stream's last file, so that the server can append to it", "file", file)
	}
}

// compressedTail returns the compressed file to which the server would append, or "".
func compressedTail(dir string) string {
	for _, number := range slices.Backward(fileNumbers(dir)) {
		stem := filepath.Join(dir, strconv.Itoa(number))
		if _, err := os.Stat(stem + ".key"); err == nil { // the file is encrypted
			return ""
		}
		compressed, blank := examine(stem + ".blk")
		if compressed {
			return stem + ".blk"
		}
		if !blank {
			return ""
		}
	}
	return ""
}

// fileNumbers returns the numbers of a stream's files, in order.
func fileNumbers(dir string) (numbers []int) {
	entries, _ := os.ReadDir(dir) // the server reports a failure
	for _, entry := range entries {
		stem, isBlock := strings.CutSuffix(entry.Name(), ".blk")
		if number, err := strconv.Atoi(stem); isBlock && err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// examine reports whether a file is compressed, or else lacks a whole first record. A failed read counts as blank,
// because a needless decompression does no harm.
func examine(file string) (compressed, blank bool) {
	f, err := os.Open(file)
	if err != nil {
		return false, true
	}
	defer func() { _ = f.Close() }() // it was only read
	var header [headerBytes]byte
	if _, err := f.ReadAt(header[:], 0); err != nil {
		return false, true
	}
	if bytes.HasPrefix(header[:], []byte{'c', 'm', 'p', byte(server.S2Compression)}) {
		return true, false
	}
	length := int64(binary.LittleEndian.Uint32(header[:]) &^ hasHeadersBit)
	if length < headerBytes+checksumBytes {
		return false, true
	}
	var checksum, zeros [checksumBytes]byte
	_, err = f.ReadAt(checksum[:], length-checksumBytes)
	return false, err != nil || checksum == zeros
}

// decompress replaces a compressed file with its records. Another power loss leaves one or the other.
func decompress(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var info server.CompressionInfo
	n, err := info.UnmarshalMetadata(data)
	if err != nil {
		return err
	}
	records, err := info.Algorithm.Decompress(data[n:])
	if err != nil {
		return err
	}
	if uint64(len(records)) < info.OriginalSize {
		return fmt.Errorf("it has %d of its %d bytes", len(records), info.OriginalSize)
	}
	temporary := file + ".tmp" // the server ignores this name
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(records)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(temporary))
	}
	if err := os.Rename(temporary, file); err != nil {
		return err
	}
	if dir, err := os.Open(filepath.Dir(file)); err == nil {
		_ = errors.Join(dir.Sync(), dir.Close()) // Windows cannot sync a directory
	}
	return nil
}
