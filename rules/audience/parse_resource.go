package audience

import (
	"encoding/json"
	"slices"
	"strconv"
)

// Resource is a document that shares a file with definitions and that another package
// interprets, such as one that begins with "destination: NAME".
type Resource struct {
	Place
	Kind, Name string
	// JSON is the whole document, with each key and each value on a line of its own.
	JSON []byte

	lines []Place // where each line of JSON was written
}

// PlaceOf returns where a line of JSON, counted from 1, was written in the file.
func (r *Resource) PlaceOf(line int) Place {
	if line < 1 || line > len(r.lines) {
		return r.Place
	}
	return r.lines[line-1]
}

// resource reads n if one of its keys is among kinds. The first such kind counts.
func (p *parser) resource(n *parserNode, kinds []string) (Resource, bool) {
	for _, kind := range kinds {
		if i := slices.IndexFunc(n.fields, func(f parserField) bool { return f.name == kind }); i >= 0 {
			r := Resource{Place: n.Place, Kind: kind}
			r.Name, _ = p.str(n.fields[i].value, kind)
			p.writeResource(&r, n)
			if len(r.JSON) > resourceMax {
				p.report(r.Place, kind+" "+strconv.Quote(ClipWord(r.Name))+" is far larger than the limit of a resource", "")
				p.oversized = true
			}
			return r, true
		}
	}
	return Resource{}, false
}

// tooManyResources reports a number of resources that no installation can have.
func (p *parser) tooManyResources(n int) bool {
	if n <= resourcesMax*len(p.resourceKinds) {
		return false
	}
	p.report(Place{File: p.file}, "too many resources: the limit is "+strconv.Itoa(resourcesMax)+" of each kind", "")
	return true
}

func (p *parser) writeResource(r *Resource, n *parserNode) {
	if len(r.JSON) > resourceMax {
		return
	}
	switch n.kind {
	case parserMap:
		r.addLine(n.Place, "{")
		for i, f := range p.distinct(n.fields) {
			r.addComma(i)
			r.addLine(f.Place, resourceString(f.name)+":")
			p.writeResource(r, f.value)
		}
		r.JSON = append(r.JSON, '}')
	case parserList:
		r.addLine(n.Place, "[")
		for i, item := range n.items {
			r.addComma(i)
			p.writeResource(r, item)
		}
		r.JSON = append(r.JSON, ']')
	case parserString:
		r.addLine(n.Place, resourceString(n.text))
	case parserBool:
		r.addLine(n.Place, strconv.FormatBool(n.truth))
	case parserNumber:
		text := n.text // keeps every digit of a long integer
		if !json.Valid([]byte(text)) {
			text = strconv.FormatFloat(n.number, 'f', -1, 64)
		}
		r.addLine(n.Place, text)
	case parserNull, parserBroken:
		r.addLine(n.Place, "null")
	}
}

func (r *Resource) addLine(at Place, text string) {
	if len(r.JSON) > resourceMax {
		return
	}
	if len(r.lines) > 0 {
		r.JSON = append(r.JSON, "\n "...)
	}
	r.JSON, r.lines = append(r.JSON, text...), append(r.lines, at)
}

func (r *Resource) addComma(index int) {
	if index > 0 {
		r.JSON = append(r.JSON, ',')
	}
}

func resourceString(s string) string {
	data, _ := json.Marshal(s) // cannot fail for a string
	return string(data)
}
