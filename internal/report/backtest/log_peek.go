package backtest

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"io"
	"strings"

	"github.com/usher-audiences/usher/internal/source/naming"
)

const (
	peekedLinesMax = 256
	peekedBytesMax = 4 << 20
)

// Fields are the names at the top level of a log's first lines.
type Fields map[string]bool

// PeekFields reads the start of a log, which may be gzipped. It returns no fields unless that is JSON Lines.
func PeekFields(log io.Reader) Fields {
	buffered := bufio.NewReader(log)
	log = buffered
	if start, _ := buffered.Peek(2); string(start) == "\x1f\x8b" { // the log's reader reports any error
		unzipped, err := gzip.NewReader(buffered)
		if err != nil {
			return nil
		}
		log = unzipped
	}
	fields := make(Fields)
	lines := bufio.NewScanner(io.LimitReader(log, peekedBytesMax))
	lines.Buffer(nil, peekedBytesMax)
	for read := 0; read < peekedLinesMax && lines.Scan(); {
		line := strings.Trim(lines.Text(), "\ufeff \t")
		if line == "" {
			continue
		}
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(line), &object) != nil && read == 0 {
			return nil
		}
		for name := range object {
			fields[name] = true
		}
		read++
	}
	return fields
}

// HaveOtherKey reports whether the lines name their users in the usual way, and lack a column or the start of a path
// such as user.id. Rows with only an anonymous_id prove nothing, because later rows may have the column.
func (f Fields) HaveOtherKey(column string) bool {
	first, _, _ := strings.Cut(column, ".")
	if f[column] || f[first] {
		return false
	}
	for name := range f {
		if name != "userId" && naming.Plain(name) == naming.Plain(first) {
			return false
		}
	}
	return f["userId"] || f["anonymousId"] || f["user_id"] || f["body"]
}
