package audience

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"go.yaml.in/yaml/v4"
)

// syntaxError reports a YAML syntax error, and rewords it for common mistakes.
func (r *yamlReader) syntaxError(err error) {
	r.p.unreadable = true
	var load *yaml.LoadError
	if !errors.As(err, &load) {
		r.p.report(r.place(1, 1), "not valid YAML: "+err.Error(), "")
		return
	}
	at, begun := r.mark(load.Mark), r.mark(load.ContextMark)
	found, _ := utf8.DecodeRuneInString(r.p.from(at))
	message, remedy := load.Message, ""
	switch {
	case strings.Contains(message, "mapping values are not allowed"):
		remedy = "quote text that contains a colon and a space; check the indentation"
	case found == '\t' && (strings.Contains(message, "cannot start any token") || strings.Contains(message, "violates indentation")):
		message, remedy = "the line is indented with a tab", "indent with spaces"
	case strings.Contains(message, "cannot start any token"):
		message, remedy = fmt.Sprintf("text cannot begin with %q", found), "put it in quotes"
	case strings.Contains(load.ContextMsg, "quoted scalar") && strings.Contains(message, "end of stream"):
		at = begun
		message = "unterminated quoted text"
		remedy = "close it with the same quote"
	case strings.Contains(load.ContextMsg, "quoted scalar") && strings.Contains(message, "escape character"):
		message, remedy = "unknown escape in quoted text", `write a backslash as \\, or use single quotes`
	case strings.HasPrefix(message, "did not find expected ','"):
		message, remedy = r.unclosed(at, begun, message)
	case strings.HasPrefix(message, "unknown anchor"):
		name, _, _ := strings.Cut(strings.TrimPrefix(message, "unknown anchor '"), "'")
		message, remedy = fmt.Sprintf("no earlier anchor is named %q", ClipWord(name)), fmt.Sprintf("mark one with &%s, or put text that begins with * in quotes", ClipWord(name))
	case strings.Contains(load.ContextMsg, "scanning an alias"), strings.Contains(load.ContextMsg, "scanning an anchor"):
		at = begun
		message = "the name of an alias or anchor is missing"
		remedy = "put text that begins with * or & in quotes"
	case load.ContextMsg != "":
		message += " " + load.ContextMsg
	}
	r.p.report(at, "not valid YAML: "+message, remedy)
}

// mark returns the position of a mark, clamped to the end of the chunk.
func (r *yamlReader) mark(m yaml.Mark) Place {
	at, end := r.place(1, 1), r.end()
	if m.Line > 0 {
		at = r.place(m.Line, m.Column)
	}
	if at.Line > end.Line {
		return end
	}
	return at
}

// unclosed describes a flow list or mapping that is not closed or lacks a comma.
func (r *yamlReader) unclosed(at, begun Place, message string) (better, remedy string) {
	bracket := `}`
	if strings.Contains(message, "']'") {
		bracket = `]`
	}
	better = fmt.Sprintf("a comma or %s is missing here; line %d, column %d opened it", bracket, begun.Line, begun.Column)
	if at == r.end() {
		return better, "close it with " + bracket
	}
	return better, "write a comma between two members; quote text that contains , [ ] { or }"
}

// from returns the source from a place on.
func (p *parser) from(at Place) string {
	if !p.cursor.seek(at) {
		return ""
	}
	return p.src[p.cursor.offset:]
}

// diagnose turns an error of the decoder into a diagnostic.
func (r *jsonReader) diagnose(err error) *Diagnostic {
	var syntax *jsontext.SyntacticError
	if errors.Is(err, errJSONNesting) {
		return &Diagnostic{Place: r.at, Message: err.Error(), Remedy: fmt.Sprintf("a definition may have %d levels of lists and mappings", NestingMax)}
	}
	if !errors.As(err, &syntax) {
		return &Diagnostic{Place: r.place(int(r.decoder.InputOffset())), Message: "not valid JSON: " + err.Error()}
	}
	offset := min(int(syntax.ByteOffset), len(r.p.src))
	message := syntax.Err.Error()
	remedy := jsonRemedy(message, r.p.src[:offset], r.p.src[offset:])
	if message == "unexpected EOF" {
		offset = len(strings.TrimRight(r.p.src, " \t\r\n"))
		message = "unexpected end of input inside a value"
	}
	return &Diagnostic{Place: r.p.placeOf(offset), Message: "not valid JSON: " + message, Remedy: remedy}
}

// jsonRemedy suggests a fix for an error between the texts before and rest.
func jsonRemedy(message, before, rest string) string {
	before = strings.TrimRight(before, " \t\r\n")
	word := rest[:len(rest)-len(strings.TrimLeftFunc(rest, unicode.IsLetter))]
	closes := strings.HasPrefix(rest, "}") || strings.HasPrefix(rest, "]")
	trailingComma := closes && strings.HasSuffix(before, ",")
	switch {
	case message == "unexpected EOF":
		return "close the open value: text with \", a list with ], an object with }"
	case strings.HasPrefix(rest, "'"):
		return "JSON quotes text with \", not with '"
	case strings.HasPrefix(rest, "//"), strings.HasPrefix(rest, "/*"), strings.HasPrefix(rest, "#"):
		return "JSON has no comments; YAML has, after #"
	case strings.HasPrefix(rest, ","), trailingComma:
		return "JSON allows no trailing or repeated comma: remove it"
	case strings.Contains(message, "control character"):
		return `write it as an escape, such as \t or \n`
	case strings.Contains(message, "escape sequence"):
		return `write a backslash as \\`
	case strings.Contains(message, "(expecting ':')"):
		return "write a colon between a name and its value"
	case strings.Contains(message, "(expecting ',' or"):
		return `write a comma between two members; a quote inside text is \"`
	case word == "True" || word == "False" || word == "TRUE" || word == "FALSE":
		return "write " + strings.ToLower(word)
	case word == "NaN" || word == "Infinity" || word == "None" || word == "undefined":
		return word + " is not a JSON value"
	case word != "":
		return "put text and names in double quotes"
	}
	return ""
}

// looksLikeJSON reports whether a text that is neither JSON nor YAML was meant to be JSON: a double-quoted
// name follows the first brace, or the file has a JSON extension.
func (p *parser) looksLikeJSON() bool {
	for _, suffix := range []string{".json", ".jsonl", ".ndjson"} {
		if strings.HasSuffix(p.file, suffix) {
			return true
		}
	}
	start := strings.TrimLeft(p.src, " \t\r\n[")
	start = strings.TrimLeft(strings.TrimPrefix(start, "{"), " \t\r\n")
	return strings.HasPrefix(start, `"`)
}

// verbatim returns the position of a string's first character if the source has it verbatim: quoted,
// unquoted, or as a block after |. Otherwise it returns the zero Place.
func (p *parser) verbatim(n *parserNode) Place {
	rest, at := p.from(n.Place), n.Place
	if strings.HasPrefix(rest, "|") {
		_, rest, _ = strings.Cut(rest, "\n")
		indent := len(rest) - len(strings.TrimLeft(rest, " "))
		for line := range strings.Lines(strings.TrimRight(n.text, "\n") + "\n") {
			source, after, _ := strings.Cut(rest, "\n")
			if source != strings.Repeat(" ", indent)+strings.TrimSuffix(line, "\n") {
				return Place{}
			}
			rest = after
		}
		return Place{File: at.File, Line: at.Line + 1, Column: indent + 1}
	}
	if rest != "" && (rest[0] == '"' || rest[0] == '\'') {
		at.Column++
		rest = rest[1:]
	}
	if !strings.HasPrefix(rest, n.text) || strings.Contains(n.text, "\n") {
		return Place{}
	}
	return at
}
