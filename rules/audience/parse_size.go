package audience

import (
	"fmt"
	"slices"
	"strings"
)

// The YAML and JSON readers need hundreds of bytes for each value of a document, before the size of a
// definition is known. So a long text is first scanned, without allocating, for definitions that are
// certainly too large. The scan knows just enough syntax to find comments and the start of each definition.
// In doubt it undercounts, and the exact check decides.

const (
	// wordsMax is more words than a definition has. In canonical form a word and its separator
	// take two bytes or more; the margin is for defaults that it leaves out, such as yearly: false.
	wordsMax = DefinitionMax * 3 / 4
	// documentsMax is more definitions and resources than an installation has.
	documentsMax = 2 * AudiencesMax
)

// sizeScanner counts the words of each definition of a text.
type sizeScanner struct {
	src       string
	documents int
	kinds     []string // of resources
	resources int      // documents that begin with a kind
	lineStart int
	document  scannedDocument
	start     int // offset of the definition being scanned
	words     int // of that definition
}

// scannedDocument is the scanner's state within one YAML document or JSON value.
type scannedDocument struct {
	root     byte // its first character; 0 before that
	indent   int  // the column of root
	depth    int  // of brackets
	quote    byte // that is open, or 0
	inPlain  bool // unquoted text goes on, so a quote is an ordinary character
	empty    bool // no word has followed the last separator
	weekdays bool // the last word was the key weekday, or a day after it
}

// withinSize reports a definition that is far too large, or far too many of them.
func (p *parser) withinSize() bool {
	if len(p.src) <= wordsMax {
		return true
	}
	s := sizeScanner{src: p.src, kinds: p.resourceKinds}
	for at := 0; at < len(s.src); {
		at = s.next(at)
		switch {
		case s.words > wordsMax:
			p.report(p.placeOf(s.start), fmt.Sprintf("the definition has more than %d bytes, which is the limit", DefinitionMax), "shorten its lists or its tests")
			return false
		case p.tooManyResources(s.resources):
			return false
		case s.documents > documentsMax:
			p.report(Place{File: p.file}, fmt.Sprintf("more than %d definitions: the limit is %d", documentsMax, AudiencesMax), "")
			return false
		}
	}
	return true
}

// next scans the token at an offset, and returns the offset after it.
func (s *sizeScanner) next(at int) int {
	d, c := &s.document, s.src[at]
	switch {
	case c == '\n' || c == '\r':
		s.lineStart = at + 1
		if !d.bracketed() { // a block of text may have any quotes
			d.quote, d.inPlain = 0, false
		}
		return at + 1
	case c == ' ' || c == '\t':
		return at + 1
	case at == s.lineStart && strings.HasPrefix(s.src[at:], "---") && s.blank(at+3):
		*d = scannedDocument{}
		return at + 3
	case d.quote != 0:
		return s.quoted(at)
	case c == '#' && (!d.inPlain || s.blank(at-1)), c == '%' && at == s.lineStart && d.root == 0:
		return s.skipTo(at, "\n\r")
	case (c == '&' || c == '!') && !d.inPlain:
		return s.skipTo(at, " \t\n\r,[]{}")
	case d.root == 0:
		d.root, d.indent = c, at-s.lineStart
		s.begin(at)
	case c == '-' && d.root == '-' && at-s.lineStart == d.indent && s.blank(at+1):
		s.begin(at)
	}
	return s.token(at)
}

// token scans a separator, a bracket, an opening quote or a word.
func (s *sizeScanner) token(at int) int {
	d, c := &s.document, s.src[at]
	switch {
	case c == '[' || c == '{':
		d.depth++
	case c == ']' || c == '}':
		d.depth--
		if d.depth == 0 && d.bracketed() { // another JSON value may follow
			*d = scannedDocument{}
		}
	case c == ',' && d.root == '[' && d.depth == 1:
		s.begin(s.skipBlanks(at + 1))
	case c == ',' && s.src[max(at-1, 0)] != ',', c == '-' && !d.inPlain && s.blank(at+1):
		if d.empty { // such as [] or null
			s.words++
		}
		d.empty = true
	case c == ',', c == ':' && (!d.inPlain || s.blank(at+1)), c == '?' && !d.inPlain && s.blank(at+1):
	case (c == '"' || c == '\'') && !d.inPlain:
		d.quote = c
	default:
		d.inPlain = true
		return s.word(at, " \t\n\r,:[]{}")
	}
	d.inPlain = false
	return at + 1
}

// quoted scans a word or the closing quote of quoted text.
func (s *sizeScanner) quoted(at int) int {
	d := &s.document
	switch c := s.src[at]; {
	case c == d.quote: // a doubled one opens it again
		d.quote = 0
		return at + 1
	case c == '\\' && d.quote == '"' && !s.blank(at+1):
		return at + 2
	}
	return s.word(at, " \t\n\r\\\"'")
}

// word counts the word at an offset. The days of weekday do not count, since it may repeat them freely.
func (s *sizeScanner) word(at int, ends string) int {
	end, d := s.skipTo(at, ends), &s.document
	word := s.src[at:end]
	if s.words == 0 && slices.Contains(s.kinds, word) {
		s.resources++
	}
	d.weekdays = word == "weekday" || (d.weekdays && slices.Contains(weekdays(), word))
	if !d.weekdays {
		s.words++
	}
	d.empty = false
	return end
}

func (s *sizeScanner) begin(at int) {
	s.documents++
	s.start = at
	s.words = 0
	s.document.empty = false
}

func (d *scannedDocument) bracketed() bool { return d.root == '[' || d.root == '{' }

// blank reports whether an offset is that of white space, or outside the text.
func (s *sizeScanner) blank(at int) bool {
	return at < 0 || at >= len(s.src) || strings.IndexByte(" \t\n\r", s.src[at]) >= 0
}

func (s *sizeScanner) skipBlanks(at int) int {
	return len(s.src) - len(strings.TrimLeft(s.src[at:], " \t\n\r"))
}

// skipTo returns the offset of the first of some characters after an offset, or the end.
func (s *sizeScanner) skipTo(at int, ends string) int {
	for at++; at < len(s.src) && strings.IndexByte(ends, s.src[at]) < 0; {
		at++
	}
	return at
}

// EachField visits the entries of all mappings in a file; text is empty unless the value is a scalar. It lets a
// caller refuse a file before [Parse] compiles anything. Syntax errors are left to Parse.
func EachField(file string, src []byte, visit func(at Place, key, text string)) {
	var walk func(n *parserNode)
	walk = func(n *parserNode) {
		for _, item := range n.items {
			walk(item)
		}
		for _, f := range n.fields {
			visit(f.value.Place, f.name, f.value.text)
			walk(f.value)
		}
	}
	p := &parser{file: file, src: strings.TrimPrefix(string(src), byteOrderMark)}
	p.cursor.src = p.src
	for document := range p.documents() {
		walk(document)
	}
}
