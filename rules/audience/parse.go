package audience

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Parse reads the definitions of one YAML or JSON file: one document, several separated by ---, or lists of
// documents. The file's name goes into every [Place].
//
// The error is a [Diagnostics] with all errors, up to the first oversized definition; no definitions are
// returned with it. Parse validates each document alone: [CheckSet] validates references between them, and
// rules.Compile validates CEL expressions.
func Parse(file string, src []byte) ([]*Definition, error) {
	return ParseCEL(file, src, func(*Match) Diagnostics { return nil })
}

// ParseCEL is [Parse], but if the file has errors it also calls refuse for each CEL expression, so that all
// errors are reported at once.
func ParseCEL(file string, src []byte, refuse func(*Match) Diagnostics) ([]*Definition, error) {
	defs, _, err := ParseResources(file, src, nil, refuse)
	return defs, err
}

// ParseResources is [ParseCEL] for a file that may also hold resources: documents
// with a top-level key among kinds, such as "destination". It checks only their syntax.
func ParseResources(file string, src []byte, kinds []string, refuse func(*Match) Diagnostics) ([]*Definition, []Resource, error) {
	p := &parser{kinds: kindsByWord(), file: file, src: strings.TrimPrefix(string(src), byteOrderMark)}
	p.cursor.src, p.resourceKinds = p.src, kinds
	var defs []*Definition
	var resources []Resource
	for document := range p.documents() {
		items := document.items
		if document.kind != parserList {
			items = []*parserNode{document}
		}
		for _, item := range items {
			if r, ok := p.resource(item, kinds); ok {
				resources = append(resources, r)
			} else {
				defs = append(defs, p.definition(item))
			}
			if p.oversized || p.tooManyResources(len(resources)) {
				return nil, nil, p.inOrder()
			}
		}
	}
	if len(p.diags) > 0 {
		p.checkExpressions(refuse)
		return nil, nil, p.inOrder()
	}
	return defs, resources, nil
}

// checkExpressions reports the errors of CEL expressions. A file without other errors leaves that to the
// compiler.
func (p *parser) checkExpressions(refuse func(*Match) Diagnostics) {
	for i := range p.expressions {
		for _, d := range refuse(&p.expressions[i]) {
			p.add(d)
		}
	}
}

// parser reads one file. It continues after an error to find all of them, but its results are then discarded.
type parser struct {
	kinds  map[string]kind // by keyword
	file   string
	src    string
	cursor sourceCursor // in src
	diags  Diagnostics
	// unreadable is set after a YAML syntax error.
	unreadable bool
	// oversized is set when a definition is too large. The rest of the file is then not read.
	oversized bool
	// unlisted counts the errors beyond diagnosticsMax.
	unlisted int
	// conditions counts those of the definition being read.
	conditions int
	// defaultWindows are the conditions without within in the definition being read.
	defaultWindows []Place
	// resourceKinds are the keys that introduce a resource.
	resourceKinds []string
	// aliasSize is the size of all that the aliases of the file have expanded to: see [aliasSizeMax].
	aliasSize int
	// expressions are the matches whose where is CEL.
	expressions []Match
}

// documents yields the root of every document of the file.
func (p *parser) documents() iter.Seq[*parserNode] {
	start := strings.TrimLeft(p.src, " \t\r\n")
	switch {
	case !p.readable() || start == "" || !p.withinSize():
		return slices.Values[[]*parserNode](nil)
	case start[0] == '{' || start[0] == '[':
		return p.readBracketed()
	}
	return p.readYAML
}

// readBracketed reads a file that begins with a bracket: as JSON, or else as YAML.
func (p *parser) readBracketed() iter.Seq[*parserNode] {
	roots, err := p.readJSON()
	if err == nil {
		return slices.Values(roots)
	}
	p.diags, p.unlisted = nil, 0
	if strings.HasSuffix(p.file, ".json") {
		p.add(*err)
		return slices.Values[[]*parserNode](nil)
	}
	if !p.looksLikeJSON() {
		return p.readYAML
	}
	roots = slices.Collect(p.readYAML)
	if p.unreadable {
		p.diags, p.unlisted = Diagnostics{*err}, 0
	}
	return slices.Values(roots)
}

// readable rejects a file that is too large or not UTF-8.
func (p *parser) readable() bool {
	if len(p.src) > SourceMax {
		p.report(Place{File: p.file}, fmt.Sprintf("file of %d bytes: the limit is %d", len(p.src), SourceMax), "split it into several files")
		return false
	}
	for i, r := range p.src {
		if r != utf8.RuneError {
			continue
		}
		if _, size := utf8.DecodeRuneInString(p.src[i:]); size == 1 {
			p.report(p.placeOf(i), "the text is not UTF-8", "save the file in UTF-8")
			return false
		}
	}
	return true
}

// placeOf returns the place of a byte offset.
func (p *parser) placeOf(offset int) Place {
	before := p.src[:min(offset, len(p.src))]
	lineStart := strings.LastIndexByte(before, '\n') + 1
	return Place{
		File:   p.file,
		Line:   strings.Count(before, "\n") + 1,
		Column: utf8.RuneCountInString(before[lineStart:]) + 1,
	}
}

// report adds an error.
func (p *parser) report(at Place, message, remedy string) {
	p.add(Diagnostic{Place: at, Message: message, Remedy: remedy})
}

// knownShownMax is the number of valid words up to which an error lists them all, even if it has a
// suggestion.
const knownShownMax = 8

// unknown adds the error that a word is not among the known ones.
func (p *parser) unknown(at Place, what, word string, known []string) {
	d := Diagnostic{Place: at, Message: fmt.Sprintf("unknown %s %q", what, ClipWord(word))}
	d.Nearest = NearestWord(word, known)
	if i := strings.IndexFunc(word, func(r rune) bool { return r != ' ' && unicode.IsSpace(r) }); i >= 0 {
		odd, _ := utf8.DecodeRuneInString(word[i:])
		d.Remedy = fmt.Sprintf("it contains the character %U, which looks like a space", odd)
	}
	noneIsNear := d.Nearest == "" && len(known) > 0
	fewChoices := len(known) > 1 && len(known) <= knownShownMax
	if d.Remedy == "" && (noneIsNear || fewChoices) {
		d.Remedy = "valid here: " + strings.Join(nearestFirst(word, known), ", ")
	}
	p.add(d)
}

func (p *parser) add(d Diagnostic) {
	if len(p.diags) >= diagnosticsMax {
		p.unlisted++
		return
	}
	p.diags = append(p.diags, d)
}

// inOrder returns the errors in source order, without the duplicates that aliases cause. It adds the excerpts
// here, in order, because seeking a line is slow.
func (p *parser) inOrder() Diagnostics {
	ds := p.diags
	slices.SortStableFunc(ds, func(a, b Diagnostic) int { return checkComparePlaces(a.Place, b.Place) })
	ds = slices.CompactFunc(ds, func(a, b Diagnostic) bool { return a.Place == b.Place && a.Message == b.Message })
	for i := range ds {
		ds[i].Excerpt = p.cursor.excerpt(ds[i].Place)
	}
	if p.unlisted > 0 {
		ds = append(ds, Diagnostic{Place: Place{File: p.file}, Message: fmt.Sprintf("%d more errors; they are not listed", p.unlisted)})
	}
	return ds
}
