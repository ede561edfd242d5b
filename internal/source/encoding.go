package source

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

const byteOrderMark = "\ufeff"

// encodingOf returns the encoding with a WHATWG name, or nil for UTF-8 and for no name.
func encodingOf(name string) (found encoding.Encoding, err error) {
	if name != "" {
		if found, err = htmlindex.Get(name); err != nil {
			return nil, fmt.Errorf("unknown encoding %q: expected a name such as utf-8, utf-16le, windows-1252 or shift_jis", name)
		}
	}
	if found == unicode.UTF8 {
		found = nil
	}
	return found, nil
}

// decoded returns text as UTF-8 without a byte order mark. Start holds its first bytes.
// A mark overrides the named encoding.
func decoded(text io.Reader, start []byte, name string) (io.Reader, error) {
	from, err := encodingOf(name)
	if err != nil {
		return nil, err
	}
	has := func(prefix string) bool { return bytes.HasPrefix(start, []byte(prefix)) }
	unmarked := name == "" && len(start) >= 4
	looksLittleEndian := unmarked && start[0] != 0 && start[1] == 0 && start[3] == 0
	looksBigEndian := unmarked && start[0] == 0 && start[1] != 0 && start[2] == 0
	switch {
	case has(byteOrderMark):
		_, err = io.CopyN(io.Discard, text, int64(len(byteOrderMark)))
		return text, err
	case has("\xff\xfe\x00\x00") || has("\x00\x00\xfe\xff"):
		from = utf32.UTF32(utf32.LittleEndian, utf32.UseBOM)
	case has("\xff\xfe") || has("\xfe\xff") || looksLittleEndian:
		from = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	case looksBigEndian:
		from = unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	}
	if from == nil {
		return text, nil
	}
	return from.NewDecoder().Reader(text), nil
}

// endsInReturn reports whether the first line of a text ends in a carriage return that no line feed follows.
func endsInReturn(start []byte) bool {
	quoted, isJSON := false, bytes.HasPrefix(start, []byte("{")) // JSON has no line end inside quotes
	for i, b := range start {
		switch {
		case b == '"' && !isJSON:
			quoted = !quoted
		case !quoted && (b == '\n' || b == '\r'):
			return b == '\r' && i+1 < len(start) && start[i+1] != '\n'
		}
	}
	return false
}

// lineFeeds turns each carriage return, with the line feed after it if there is one, into a line feed.
type lineFeeds struct {
	from        io.Reader
	afterReturn bool
}

func (l *lineFeeds) Read(p []byte) (int, error) {
	n, err := l.from.Read(p)
	kept := p[:0]
	for _, b := range p[:n] {
		if b == '\r' {
			kept = append(kept, '\n')
		} else if b != '\n' || !l.afterReturn {
			kept = append(kept, b)
		}
		l.afterReturn = b == '\r'
	}
	return len(kept), err
}

// legacyText reads a field that is not UTF-8 as Windows-1252, which spreadsheets write.
// A field with control characters is binary and is returned as it is.
func (in *input) legacyText(field string) string {
	if utf8.ValidString(field) || strings.ContainsFunc(field, IsControl) {
		return field
	}
	var text strings.Builder
	for _, b := range []byte(field) {
		text.WriteRune(charmap.Windows1252.DecodeByte(b))
	}
	in.warn("encoding", "some text is not UTF-8 and is read as Windows-1252, such as %.40q; --encoding names the file's encoding", text.String())
	return text.String()
}

// IsControl reports whether a character suggests binary data.
func IsControl(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }
