package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
)

// terminal holds a command's standard streams and environment. Results go to out, and all other messages to
// err.
type console struct {
	in  io.Reader
	out io.Writer
	err io.Writer
	// outTerminal and errTerminal report whether those streams are terminals.
	outTerminal bool
	errTerminal bool
	env         func(name string) (string, bool)
}

func systemConsole() *console {
	return &console{
		in: os.Stdin, out: os.Stdout, err: os.Stderr,
		outTerminal: isatty.IsTerminal(os.Stdout.Fd()),
		errTerminal: isatty.IsTerminal(os.Stderr.Fd()),
		env:         os.LookupEnv,
	}
}

// say writes a message to standard error. It may span several lines.
func (c *console) say(format string, args ...any) {
	fmt.Fprintln(c.err, visible(fmt.Sprintf(format, args...)))
}

// print writes one line of the result.
func (c *console) print(format string, args ...any) {
	fmt.Fprintln(c.out, oneLine(fmt.Sprintf(format, args...)))
}

// lines prints each line of a text. The caller must have passed its untrusted parts through oneLine.
func (c *console) lines(text string) {
	for line := range strings.Lines(text) {
		c.print("%s", strings.TrimSuffix(line, "\n"))
	}
}

// data returns the writer for results in JSON, which escapes control characters.
func (c *console) data() io.Writer { return &visibleWriter{to: c.out} }

// object writes one JSON object on a line of the result.
func (c *console) object(v any) error {
	e := json.NewEncoder(c.data())
	e.SetEscapeHTML(false)
	return e.Encode(v)
}
