package audience

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Diagnostic is one error, warning or note about a definition.
type Diagnostic struct {
	Place
	// Message states the problem in one line.
	Message string
	// Remedy suggests a fix. It is empty if the message makes that obvious.
	Remedy string
	// Nearest is the known word that an unknown one most resembles; empty if
	// none does.
	Nearest string
	// Note marks information that needs no change.
	Note bool
	// Lenient marks a warning that does not fail a strict check: an author has no way to mark it as meant, or an
	// earlier release passed the same input.
	Lenient bool
	// Edit is the change that ends the finding, or nil.
	Edit *Edit
	// Premise is what the finding assumes about the installation, if anything.
	Premise Premise
	// Excerpt is the source line, followed by a line with a caret under Place. It is empty if the source is
	// unavailable.
	Excerpt string
}

// String returns the place and message on the first line, as compilers print
// them, then the excerpt and the remedy.
func (d Diagnostic) String() string {
	var b strings.Builder
	if d.File != "" || d.Line > 0 {
		fmt.Fprintf(&b, "%s: ", d.Place)
	}
	b.WriteString(strings.ReplaceAll(d.Message, "\n", `\n`)) // an operand may have some
	if d.Excerpt != "" {
		b.WriteString("\n" + d.Excerpt)
	}
	if d.Nearest != "" {
		fmt.Fprintf(&b, "\n  did you mean %q?", d.Nearest)
	}
	if d.Remedy != "" {
		b.WriteString("\n  " + d.Remedy)
	}
	return b.String()
}

// String returns file:line:column, without the parts that are unknown.
func (p Place) String() string {
	file := cmp.Or(p.File, "-")
	if p.Line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d:%d", file, p.Line, p.Column)
}

// Diagnostics is the error that lists everything wrong with a set of
// definitions, in the order of the source.
type Diagnostics []Diagnostic

// Error returns every diagnostic, one after another.
func (ds Diagnostics) Error() string {
	return strings.Join(mapped(ds, Diagnostic.String), "\n")
}

// WithSource returns a copy of ds with the excerpts for file filled in from src. [CheckSet] and [Judge] do
// not have the source, so their callers add it.
func (ds Diagnostics) WithSource(file string, src []byte) Diagnostics {
	out := slices.Clone(ds)
	text := sourceCursor{src: strings.TrimPrefix(string(src), byteOrderMark)}
	for i := range out {
		if out[i].File == file && out[i].Excerpt == "" {
			out[i].Excerpt = text.excerpt(out[i].Place)
		}
	}
	return out
}

// byteOrderMark may start a UTF-8 file, and is not part of its text.
const byteOrderMark = "\xef\xbb\xbf"

// diagWidthMax bounds the runes of a source line that an excerpt shows, so
// that a minified file does not fill the screen.
const diagWidthMax = 100

// excerpt returns the line at p and a caret below its column.
func (c *sourceCursor) excerpt(p Place) string {
	if !c.seek(p) {
		return ""
	}
	runes, column := c.around()
	from := 0
	if len(runes) > diagWidthMax {
		from = max(0, column-diagWidthMax/2)
		runes = runes[from:min(len(runes), from+diagWidthMax)]
	}
	for i, r := range runes { // keep control characters away from the terminal
		if unicode.IsControl(r) && r != '\t' {
			runes[i] = utf8.RuneError
		}
	}
	gutter := fmt.Sprintf("%5d | ", p.Line)
	pad := strings.Repeat(" ", utf8.RuneCountInString(gutter)-2) + "| "
	return gutter + string(runes) + "\n" + pad + diagPadding(runes[:column-from]) + "^"
}

// diagPadding returns blanks as wide as the text before a caret. Tabs stay
// tabs, since only the terminal knows their width.
func diagPadding(before []rune) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, string(before))
}

// sourceCursor finds places in a text. It moves on from the last place, since starting over for
// each would take quadratic time in a large file.
type sourceCursor struct {
	src          string
	offset       int
	line, column int // of offset, from 0
}

// seek moves to a place, or to the end of its line if that is shorter. It reports whether the
// text has the line.
func (c *sourceCursor) seek(to Place) bool {
	for ; c.line < to.Line-1; c.line++ {
		end := strings.IndexByte(c.src[c.offset:], '\n')
		if end < 0 {
			return false
		}
		c.offset, c.column = c.offset+end+1, 0
	}
	for ; c.line > max(to.Line-1, 0); c.line-- {
		end := strings.LastIndexByte(c.src[:c.offset], '\n')
		c.offset, c.column = strings.LastIndexByte(c.src[:end], '\n')+1, 0
	}
	for ; c.column > max(to.Column-1, 0); c.column-- {
		_, size := utf8.DecodeLastRuneInString(c.src[:c.offset])
		c.offset -= size
	}
	for ; c.column < to.Column-1 && c.offset < len(c.src) && c.src[c.offset] != '\n'; c.column++ {
		_, size := utf8.DecodeRuneInString(c.src[c.offset:])
		c.offset += size
	}
	return to.Line > 0
}

// around returns the cursor's line, or more of it on each side than an excerpt shows, and the
// cursor's index in it.
func (c *sourceCursor) around() (runes []rune, column int) {
	const reach = (diagWidthMax + 2) * utf8.UTFMax
	before := c.src[max(0, c.offset-reach):c.offset]
	before = before[strings.LastIndexByte(before, '\n')+1:]
	after, _, _ := strings.Cut(c.src[c.offset:min(len(c.src), c.offset+reach)], "\n")
	runes = []rune(strings.TrimRight(before+after, "\r"))
	return runes, min(utf8.RuneCountInString(before), len(runes))
}

// OneOf joins the known words for a message, with the one most similar to word first. last is the final
// conjunction.
func OneOf(word string, known []string, last string) string {
	known = nearestFirst(word, known)
	end := len(known) - 1
	return strings.Join(known[:end], ", ") + " " + last + " " + known[end]
}

// nearestFirst returns the known words, the one most like word first.
func nearestFirst(word string, known []string) []string {
	known = slices.Clone(known)
	if i := slices.Index(known, NearestWord(word, known)); i > 0 {
		near := known[i]
		copy(known[1:], known[:i])
		known[0] = near
	}
	return known
}

// diagWordMax bounds the bytes of a user-supplied word that are compared or shown.
const diagWordMax = 64

// ClipWord returns s, cut at diagWordMax bytes.
func ClipWord(s string) string {
	if len(s) <= diagWordMax {
		return s
	}
	cut := diagWordMax
	for !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "..."
}
