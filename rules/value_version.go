package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// opVersion is the op of every predicate with version: true. It keeps such predicates out of
// the indexes by value and by bound, which know nothing of versions.
const opVersion audience.Op = "version"

// versionTest is an operator that compares versions. For a negation it tests the positive form.
type versionTest struct {
	op       audience.Op
	operands []audience.SemVer
}

func prepareVersion(o *audience.Operator) (predicate, error) {
	p := predicate{op: opVersion, version: &versionTest{op: o.Op}}
	if o.Op == audience.OpNeq || o.Op == audience.OpNotIn || o.Operand == false {
		p.scope = ofNone
	}
	if o.Op == audience.OpExists {
		return p, nil
	}
	for _, operand := range o.Values() {
		text, _ := operand.(string)
		version, ok := audience.ParseSemVer(text)
		if !ok {
			return p, fmt.Errorf("%s needs a version, not %v", o.Op, operand)
		}
		p.version.operands = append(p.version.operands, version)
	}
	if o.Op == audience.OpBetween && len(p.version.operands) != 2 {
		return p, fmt.Errorf("%s needs a list of two", o.Op)
	}
	return p, nil
}

// version reads a scalar's text as a version.
func (v *value) version() (audience.SemVer, bool) {
	text, _ := v.asText()
	return audience.ParseSemVer(text)
}

func (t *versionTest) fits(v *value) bool {
	version, ok := v.version()
	if !ok {
		return false
	}
	switch t.op {
	case audience.OpExists:
		return true
	case audience.OpGt:
		return version.Compare(t.operands[0]) > 0
	case audience.OpGte:
		return version.Compare(t.operands[0]) >= 0
	case audience.OpLt:
		return version.Compare(t.operands[0]) < 0
	case audience.OpLte:
		return version.Compare(t.operands[0]) <= 0
	case audience.OpBetween:
		return version.Compare(t.operands[0]) >= 0 && version.Compare(t.operands[1]) <= 0
	}
	return slices.ContainsFunc(t.operands, func(operand audience.SemVer) bool { return version.Compare(operand) == 0 })
}

// versioned reports whether the comparison reads values as versions.
func (c comparison) versioned() bool { return len(c) > 0 && c[0].op == opVersion }
