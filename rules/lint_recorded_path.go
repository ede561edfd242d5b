package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/percent"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A page's path is compared as text. An address bar shows it decoded while browsers send it percent-encoded, and
// many sites serve it with and without a final slash. The checks in this file name the spelling that a rule misses.

// recordedPath is the name of some page calls that is a path.
type recordedPath struct{ sent, decoded string }

// recordedPaths returns the paths in order.
func (s *Sightings) recordedPaths() []recordedPath {
	var paths []recordedPath
	for n := range s.names {
		if n.call == audience.Page && strings.HasPrefix(n.name, "/") {
			paths = append(paths, recordedPath{sent: n.name, decoded: percent.Decode(n.name)})
		}
	}
	slices.SortFunc(paths, func(a, b recordedPath) int { return strings.Compare(a.sent, b.sent) })
	return paths
}

// MissedPaths reports the pages that are recorded in a spelling which a condition does not select.
// [Sightings.Findings] includes them.
func (s *Sightings) MissedPaths() audience.Diagnostics {
	ds, paths := missedValues(s.ofEvents), s.recordedPaths()
	for _, sg := range s.matches {
		ds = append(ds, missedPaths(sg.match, paths)...)
		ds = append(ds, missedValues(sg.where)...)
		for _, v := range sg.where {
			if !v.held && v.missedPath != "" {
				ds = append(ds, v.missedPathFinding())
			}
		}
	}
	for _, check := range s.entities {
		ds = append(ds, check.MissedPaths()...)
	}
	return ds.Sorted()
}

// namesPath reports whether a match selects a page by its path.
func namesPath(m *audience.Match) bool {
	return m.Call == audience.Page && slices.ContainsFunc(m.Names, func(name string) bool { return strings.HasPrefix(name, "/") })
}

// missedSpelling describes an event that a match misses only by the spelling of its path, or returns nil.
func missedSpelling(m *audience.Match, ev *Event) *membership.NearMiss {
	if ev.Call != audience.Page {
		return nil
	}
	missed := missedPaths(m, []recordedPath{{sent: ev.Name, decoded: percent.Decode(ev.Name)}})
	if len(missed) == 0 {
		return nil
	}
	bare := audience.Match{Call: m.Call, Names: m.Names}
	return &membership.NearMiss{Filter: clipShown(bare.Label()), Found: fmt.Sprintf("the path is %q", clipShown(ev.Name)), Hint: missed[0].Remedy}
}

// missedPaths reports each page of a match that is recorded in a spelling which the match does not select.
func missedPaths(m *audience.Match, recorded []recordedPath) audience.Diagnostics {
	var ds audience.Diagnostics
	for _, name := range m.Names {
		if m.Call != audience.Page || !strings.HasPrefix(name, "/") {
			continue
		}
		decoded := percent.Decode(name)
		other := toggleFinalSlash(decoded)
		i := slices.IndexFunc(recorded, func(p recordedPath) bool {
			return (audience.NameCovers(decoded, p.decoded) || p.decoded == other) && !Names(m.Names).Has(p.sent)
		})
		if i >= 0 {
			ds = append(ds, missedPath(m.Place, "page "+name, recorded[i].sent))
		}
	}
	return ds
}

func missedPath(at audience.Place, filter, sent string) audience.Diagnostic {
	d := audience.Diagnostic{
		Place: at, Message: fmt.Sprintf("%s does not match the recorded %q", filter, clipShown(sent)),
		Remedy: "paths are compared exactly: list both spellings",
	}
	if percent.Decode(sent) != sent {
		d.Remedy = "browsers send paths percent-encoded: add the recorded spelling"
	}
	return d
}

// selectsPage reports whether a comparison looks for certain paths or URLs.
func selectsPage(c *audience.Comparison) bool {
	field := c.Path[strings.LastIndexByte(c.Path, '.')+1:]
	if len(c.Operators) != 1 || !slices.Contains([]string{"path", "url", "page"}, field) {
		return false
	}
	selecting := []audience.Op{audience.OpEq, audience.OpIn, audience.OpContains, audience.OpStartsWith, audience.OpEndsWith}
	return slices.Contains(selecting, c.Operators[0].Op)
}

// takeSpelling records a value that has failed the comparison, if another spelling of it would pass.
func (v *valueCheck) takeSpelling(x *value, now int64) {
	if !v.ofPage || v.missedPath != "" || x.kind != textValue {
		return
	}
	sent, _ := x.plain().(string)
	spellings := []string{percent.Decode(sent)}
	if op := v.of.Operators[0].Op; op == audience.OpEq || op == audience.OpIn {
		spellings = append(spellings, toggleFinalSlash(sent), toggleFinalSlash(spellings[0]))
	}
	for _, spelling := range spellings {
		if other := valueOf(spelling); v.compare.holds(&other, now) {
			v.missedPath = strings.Clone(sent)
		}
	}
}

// missedValues reports the comparisons that some events satisfy, and others miss only by the spelling of a path.
func missedValues(checks []*valueCheck) audience.Diagnostics {
	var ds audience.Diagnostics
	for _, v := range checks {
		if v.held && v.missedPath != "" {
			ds = append(ds, v.missedPathFinding())
		}
	}
	return ds
}

func (v *valueCheck) missedPathFinding() audience.Diagnostic {
	return missedPath(v.of.Place, v.what+v.of.Path+" "+v.needs, v.missedPath)
}

func toggleFinalSlash(path string) string {
	if bare, ok := strings.CutSuffix(path, "/"); ok {
		return bare
	}
	return path + "/"
}
