package audience

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// readYAML yields the roots of the file's documents. Each document is read by itself, so that
// a syntax error in one does not hide those of the next, and only one is in memory.
func (p *parser) readYAML(yield func(*parserNode) bool) {
	if !p.yamlReadable() {
		return
	}
	line := 0
	for _, chunk := range yamlChunks(p.src) {
		for _, root := range p.readYAMLChunk(chunk, line) {
			if !yield(root) {
				return
			}
		}
		line += strings.Count(chunk, "\n")
	}
}

// yamlReadable reports the first character that YAML forbids; its own reader
// does not say where it is.
func (p *parser) yamlReadable() bool {
	for i, r := range p.src {
		asciiControl := r < ' ' && r != '\t' && r != '\n' && r != '\r'
		highControl := r >= 0x7f && r < 0xa0 && r != 0x85
		if asciiControl || highControl || r == 0xfeff || r == 0xfffe || r == 0xffff {
			p.report(p.placeOf(i), fmt.Sprintf("character %U is not allowed in YAML", r), "remove it, or write it as an escape in double quotes")
			return false
		}
	}
	return true
}

// yamlChunks splits src before every line that starts with the document marker. YAML allows no such line
// inside a document, in any context.
func yamlChunks(src string) []string {
	var chunks []string
	start, at := 0, 0
	for line := range strings.Lines(src) {
		rest, dashes := strings.CutPrefix(line, "---")
		marker := dashes && (rest == "" || strings.ContainsRune(" \t\r\n", rune(rest[0])))
		if marker && at > start {
			chunks = append(chunks, src[start:at])
			start = at
		}
		at += len(line)
	}
	return append(chunks, src[start:])
}

// readYAMLChunk reads one chunk, which begins after lines of the file.
func (p *parser) readYAMLChunk(chunk string, lines int) []*parserNode {
	if yamlBlank(chunk) {
		return nil
	}
	r := yamlReader{p: p, chunk: chunk, lines: lines, aliasNodesLeft: aliasNodesMax}
	decoder := yaml.NewDecoder(strings.NewReader(r.input()))
	var roots []*parserNode
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots
		}
		if err != nil {
			r.syntaxError(err)
			return roots
		}
		for _, root := range document.Content {
			if root.ShortTag() == "!!null" && root.Value == "" {
				continue
			}
			roots = append(roots, r.node(root, 0))
		}
	}
}

// input returns the chunk for the decoder. The decoder buffers every token of a bracketed document, in case
// it is a mapping key, unless it starts on the marker's line. So a long one is moved there.
func (r *yamlReader) input() string {
	const marker = "--- "
	rest := r.chunk
	if strings.HasPrefix(rest, "---\n") || strings.HasPrefix(rest, "---\r\n") {
		rest = rest[len("---"):]
	}
	root := strings.TrimLeft(rest, "\r\n")
	bracketed := strings.HasPrefix(root, "{") || strings.HasPrefix(root, "[")
	if len(root) < longDocument || !bracketed {
		return r.chunk
	}
	breaks := rest[:len(rest)-len(root)]
	r.movedLine, r.movedBy = 1+strings.Count(breaks, "\n")+strings.Count(breaks, "\r")-strings.Count(breaks, "\r\n"), len(marker)
	return breaks + marker + root
}

// longDocument is the size in bytes from which a document's tokens take many megabytes.
const longDocument = 32 << 10

// yamlBlank reports whether chunk holds only blank lines, comments,
// directives and document markers.
func yamlBlank(chunk string) bool {
	for line := range strings.FieldsFuncSeq(chunk, func(r rune) bool { return r == '\n' || r == '\r' }) {
		line = strings.TrimSpace(strings.TrimPrefix(line, "---"))
		if line != "" && line[0] != '#' && line[0] != '%' {
			return false
		}
	}
	return true
}

// yamlReader turns the nodes of one chunk into those of the parser.
type yamlReader struct {
	p              *parser
	chunk          string
	lines          int // of the file before the chunk
	aliasNodesLeft int
	aliased        []*yaml.Node // the targets of the aliases being expanded
	gaveUp         bool

	movedLine, movedBy int // the decoder's columns in that line are too high by so many
}

func (r *yamlReader) place(line, column int) Place {
	if line == r.movedLine {
		column -= r.movedBy
	}
	return Place{File: r.p.file, Line: line + r.lines, Column: max(column, 1)}
}

// end returns the position after the chunk's last non-blank character, where a missing ending is reported.
func (r *yamlReader) end() Place {
	text := strings.TrimRight(r.chunk, " \t\r\n")
	last := text[strings.LastIndexByte(text, '\n')+1:]
	return Place{File: r.p.file, Line: r.lines + strings.Count(text, "\n") + 1, Column: utf8.RuneCountInString(last) + 1}
}

// node returns n with its aliases resolved.
func (r *yamlReader) node(n *yaml.Node, depth int) *parserNode {
	out := &parserNode{Place: r.place(n.Line, n.Column), kind: parserBroken}
	switch {
	case r.gaveUp:
		return out
	case depth > NestingMax:
		return r.giveUp(out, fmt.Sprintf("nested deeper than %d", NestingMax))
	case len(r.aliased) > 0:
		r.aliasNodesLeft--
		if r.aliasNodesLeft < 0 {
			return r.giveUp(out, fmt.Sprintf("aliases expand to more than %d values", aliasNodesMax))
		}
		r.p.aliasSize += aliasNodeSize + len(n.Value)
		if r.p.aliasSize > aliasSizeMax+aliasGrowthMax*len(r.p.src) {
			return r.giveUp(out, "the aliases of this file expand to far more than its size")
		}
	}
	if n.Kind != yaml.AliasNode && n.Style&yaml.TaggedStyle != 0 {
		r.p.report(out.Place, fmt.Sprintf("tag %s is not supported", n.ShortTag()), "remove it")
		return out
	}
	switch n.Kind {
	case yaml.AliasNode:
		return r.alias(n, depth)
	case yaml.ScalarNode:
		r.scalar(n, out)
	case yaml.SequenceNode:
		out.kind = parserList
		for _, item := range n.Content {
			out.items = append(out.items, r.node(item, depth+1))
		}
	case yaml.MappingNode:
		out.kind = parserMap
		for i := 0; i+1 < len(n.Content); i += 2 {
			r.field(n.Content[i], n.Content[i+1], out, depth)
		}
	}
	return out
}

// giveUp reports at out and stops reading the chunk.
func (r *yamlReader) giveUp(out *parserNode, message string) *parserNode {
	r.gaveUp = true
	r.p.report(out.Place, message, "")
	return out
}

// alias returns the node that n refers to, with the anchor's position, since a fix belongs there.
func (r *yamlReader) alias(n *yaml.Node, depth int) *parserNode {
	if slices.Contains(r.aliased, n.Alias) {
		return r.giveUp(&parserNode{Place: r.place(n.Line, n.Column), kind: parserBroken}, fmt.Sprintf("alias *%s refers to itself", ClipWord(n.Value)))
	}
	r.aliased = append(r.aliased, n.Alias)
	out := r.node(n.Alias, depth+1)
	r.aliased = r.aliased[:len(r.aliased)-1]
	return out
}

// field adds one entry of a mapping to out.
func (r *yamlReader) field(key, value *yaml.Node, out *parserNode, depth int) {
	at := r.place(key.Line, key.Column)
	switch {
	case key.Kind != yaml.ScalarNode:
		r.p.report(at, "a key must be plain text", "")
		return
	case key.Style&yaml.TaggedStyle != 0:
		r.p.report(at, fmt.Sprintf("tag %s is not supported", key.ShortTag()), "remove it")
		return
	case key.ShortTag() == "!!merge":
		r.p.report(at, "merge keys (<<) are not supported", "repeat the entries; an alias can only replace a whole value")
		out.kind = parserBroken // do not also report the merged keys as missing
		return
	}
	if len(r.aliased) > 0 {
		r.p.aliasSize += len(key.Value)
	}
	n := r.node(value, depth+1)
	n.unquotedKey = key.Style == 0
	out.fields = append(out.fields, parserField{at, key.Value, n})
}

// scalar reads n into out.
func (r *yamlReader) scalar(n *yaml.Node, out *parserNode) {
	out.text, out.unquoted = n.Value, n.Style == 0
	switch n.ShortTag() {
	case "!!null":
		out.kind = parserNull
	case "!!bool":
		out.kind, out.truth = parserBool, strings.EqualFold(n.Value, "true")
	case "!!str", "!!timestamp", "!!merge":
		out.kind = parserString
		if _, err := strconv.ParseFloat(n.Value, 64); errors.Is(err, strconv.ErrRange) && n.Style == 0 {
			r.number(n, out)
		}
	case "!!int", "!!float":
		r.number(n, out)
	}
}

// number reads n into out. Forms that only some YAML readers take for
// numbers are refused: 0777 is 511 to one reader and 777 to another.
func (r *yamlReader) number(n *yaml.Node, out *parserNode) {
	value, err := strconv.ParseFloat(n.Value, 64)
	if errors.Is(err, strconv.ErrRange) {
		out.kind = parserBroken
		r.p.report(out.Place, fmt.Sprintf("%s is too large for a number", ClipWord(n.Value)), "numbers are IEEE 754 doubles; quote it if it is text")
		return
	}
	digits := strings.TrimLeft(n.Value, "+-")
	leadingZero := len(digits) > 1 && digits[0] == '0' && digits[1] != '.' && digits[1] != 'e' && digits[1] != 'E'
	if err != nil || leadingZero || math.IsInf(value, 0) || math.IsNaN(value) || strings.ContainsAny(n.Value, "_xXpP") {
		out.kind = parserBroken
		r.p.report(out.Place, fmt.Sprintf("%s is not a decimal number", ClipWord(n.Value)), fmt.Sprintf("quote it if it is text: %q", ClipWord(n.Value)))
		return
	}
	out.kind, out.number = parserNumber, value+0
}

// doubts warns about the unquoted text in n that YAML reads otherwise than it looks.
func (n *parserNode) doubts() (found Diagnostics) {
	if n.unquoted {
		found = misreading(n.Place, n.text)
	}
	for _, item := range n.items {
		found = append(found, item.doubts()...)
	}
	for _, f := range n.fields {
		if f.value.unquotedKey {
			found = append(found, misreading(f.Place, f.name)...)
		}
		found = append(found, f.value.doubts()...)
	}
	return found
}

// misreading returns a warning if text needs quotes to show that it is meant.
func misreading(at Place, text string) Diagnostics {
	var problem string
	digits, signed := strings.CutPrefix(text, "+")
	switch {
	case strings.IndexAny(text, "“”„‘’‚«»") == 0:
		problem = "includes its typographic quotes"
	case strings.ContainsAny(text, "\u00a0\u2007\u200b\u202f\u2060"):
		problem = "has a no-break or invisible space"
	case signed && digits != "" && allDigits(digits):
		problem = "is read as a number, without its plus sign"
	default:
		return nil
	}
	return Diagnostics{{Place: at, Message: fmt.Sprintf("%q %s", ClipWord(text), problem), Remedy: "retype it, or put it in straight quotes if exactly this text is meant"}}
}
