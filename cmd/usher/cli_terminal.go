package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
)

// terminal holds a command's standard streams and environment. Results go to out, and all other messages to
// err.
type terminal struct {
	in  io.Reader
	out io.Writer
	err io.Writer
	// outTerminal and errTerminal report whether those streams are terminals.
	outTerminal bool
	errTerminal bool
	env         func(name string) (string, bool)
	asJSON      bool // set by --json
	yes         bool // set by --yes
	verbose     bool // set by --verbose
}

func systemTerminal() *terminal {
	return &terminal{
		in: os.Stdin, out: os.Stdout, err: os.Stderr,
		outTerminal: isatty.IsTerminal(os.Stdout.Fd()),
		errTerminal: isatty.IsTerminal(os.Stderr.Fd()),
		env:         os.LookupEnv,
	}
}

// say writes a message to standard error. It may span several lines.
func (c *terminal) say(format string, args ...any) {
	fmt.Fprintln(c.err, visible(fmt.Sprintf(format, args...)))
}

// sayText is [terminal.say] as a callback.
func (c *terminal) sayText(text string) { c.say("%s", text) }

// sayEvery returns a [terminal.say] for progress, which drops messages until another interval has passed.
func (c *terminal) sayEvery(interval time.Duration) func(format string, args ...any) {
	said := time.Now()
	return func(format string, args ...any) {
		if time.Since(said) >= interval {
			said = time.Now()
			c.say(format, args...)
		}
	}
}

// print writes one line of the result.
func (c *terminal) print(format string, args ...any) {
	fmt.Fprintln(c.out, oneLine(fmt.Sprintf(format, args...)))
}

// lines prints each line of a text. The caller must have passed its untrusted parts through oneLine.
func (c *terminal) lines(text string) {
	for line := range strings.Lines(text) {
		c.print("%s", strings.TrimSuffix(line, "\n"))
	}
}

// data returns the writer for results in JSON, which escapes control characters.
func (c *terminal) data() io.Writer { return &visibleWriter{to: c.out} }

// object writes one JSON object on a line of the result.
func (c *terminal) object(v any) error {
	e := json.NewEncoder(c.data())
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// result writes v as an object with --json, and otherwise the formatted line.
func (c *terminal) result(v any, format string, args ...any) error {
	return printResult(c, v, func(*terminal, any) { c.print(format, args...) })
}

// printResult writes v as an object with --json, and otherwise with asText.
func printResult[T any](term *terminal, v T, asText func(*terminal, T)) error {
	if term.asJSON {
		return term.object(v)
	}
	asText(term, v)
	return nil
}

// printObjects writes each item as a JSON object on its own line.
func printObjects[T any](term *terminal, items []T) error {
	for _, item := range items {
		if err := term.object(item); err != nil {
			return err
		}
	}
	return nil
}

// confirm asks a question, except with --yes. Unless the answer is yes, it returns a usage error that starts with
// refusal. It returns early if ctx ends.
func (c *terminal) confirm(ctx context.Context, question, refusal string) error {
	if c.yes {
		return nil
	}
	c.say("%s [y/N]", question)
	read := func() (string, error) { return bufio.NewReader(c.in).ReadString('\n') }
	line, _ := interruptibly(ctx, read) // end of input counts as no
	if answer := strings.ToLower(strings.TrimSpace(line)); answer == "y" || answer == "yes" || ctx.Err() != nil {
		return ctx.Err()
	}
	return usagef("%s; pass --yes to confirm", refusal)
}

// interactive reports whether a person sees a question and can answer it.
func (c *terminal) interactive() bool {
	file, isFile := c.in.(*os.File)
	return c.outTerminal && c.errTerminal && (!isFile || isatty.IsTerminal(file.Fd()))
}

// inTerminal reports whether standard input is a terminal.
func (c *terminal) inTerminal() bool {
	file, isFile := c.in.(*os.File)
	return isFile && isatty.IsTerminal(file.Fd())
}

// Events hold untrusted text, and a terminal obeys control characters: they could recolour it, rename its
// window, hide a line or forge one. So all output goes through visible or oneLine.

// visible escapes control characters, except newlines and tabs, and bidirectional overrides. It uses JSON's
// form, \u001b, so that JSON output keeps its meaning. Invalid UTF-8 becomes U+FFFD.
func visible(text string) string {
	return escaped(text, func(r rune) bool { return r != '\n' && r != '\t' && isTerminalControl(r) })
}

// oneLine is visible, but also escapes newlines.
func oneLine(text string) string {
	return escaped(text, func(r rune) bool { return r != '\t' && isTerminalControl(r) })
}

// isTerminalControl reports whether a terminal would interpret a character instead of displaying it.
func isTerminalControl(r rune) bool {
	isBidiEmbedding := '\u202a' <= r && r <= '\u202e' // or an override
	isBidiIsolate := '\u2066' <= r && r <= '\u2069'
	return unicode.IsControl(r) || isBidiEmbedding || isBidiIsolate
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
