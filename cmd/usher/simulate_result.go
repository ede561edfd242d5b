package main

import (
	"bufio"
	"compress/gzip"
	"errors"
	"os"
	"strings"
)

// openResult creates an output file, gzipped if its name ends in .gz; "-" is standard output. Finish flushes
// and closes it, and returns any write error.
func openResult(con *console, name string) (out *bufio.Writer, finish func() error, err error) {
	if name == "-" {
		out = bufio.NewWriterSize(con.data(), 1<<16)
		return out, out.Flush, nil
	}
	file, err := os.Create(name)
	if err != nil {
		return nil, nil, err
	}
	if !strings.HasSuffix(name, ".gz") {
		out = bufio.NewWriterSize(file, 1<<16)
		return out, func() error { return errors.Join(out.Flush(), file.Close()) }, nil
	}
	compressed := gzip.NewWriter(file)
	out = bufio.NewWriterSize(compressed, 1<<16)
	return out, func() error { return errors.Join(out.Flush(), compressed.Close(), file.Close()) }, nil
}
