package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Events hold untrusted text, and a terminal obeys control characters: they could recolour it, rename its
// window, hide a line or forge one. So all output goes through visible or oneLine.

// visible escapes control characters, except newlines and tabs, and bidirectional overrides. It uses JSON's
// form, \u001b, so that JSON output keeps its meaning. Invalid UTF-8 becomes U+FFFD.
func visible(text string) string {
	return escaped(text, func(r rune) bool { return r != '\n' && r != '\t' && commandsTerminal(r) })
}

// oneLine is visible, but also escapes newlines.
func oneLine(text string) string {
	return escaped(text, func(r rune) bool { return r != '\t' && commandsTerminal(r) })
}

// isTerminalControl reports whether a terminal would interpret a character instead of displaying it.
func commandsTerminal(r rune) bool {
	return unicode.IsControl(r) || '\u202a' <= r && r <= '\u202e' || '\u2066' <= r && r <= '\u2069'
}

func escaped(text string, hidden func(rune) bool) string {
	if strings.IndexFunc(text, hidden) < 0 && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for _, r := range text { // an invalid byte is U+FFFD
		if hidden(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// visibleWriter applies visible to the bytes that it passes on.
type visibleWriter struct {
	to   io.Writer
	rest []byte // the start of an incomplete character
}

// Write buffers an incomplete final character, and counts it as written.
func (w *visibleWriter) Write(p []byte) (int, error) {
	text := slices.Concat(w.rest, p)
	end := len(text)
	for back := 1; back < utf8.UTFMax && back <= len(text); back++ {
		if at := len(text) - back; utf8.RuneStart(text[at]) {
			if !utf8.FullRune(text[at:]) {
				end = at
			}
			break
		}
	}
	_, err := io.WriteString(w.to, visible(string(text[:end])))
	w.rest = append(w.rest[:0], text[end:]...)
	return len(p), err
}
