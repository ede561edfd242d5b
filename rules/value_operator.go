package rules

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// caseMode says whether text compares with or without regard to case.
type caseMode uint8

const (
	caseExact caseMode = iota
	caseFolded
)

func modeOf(c *audience.Comparison) caseMode {
	if c.IgnoreCase {
		return caseFolded
	}
	return caseExact
}

// operatorScope is the part of a value to which an operator applies.
type operatorScope uint8

const (
	ofMember operatorScope = iota // one member must satisfy all operators of this scope
	ofNone                        // a negation: true if no member matches
	ofWhole                       // the value as a whole
)

// predicate is one operator with its operand prepared. includes becomes eq, and includes_any becomes in.
type predicate struct {
	op      audience.Op
	scope   operatorScope
	mode    caseMode
	operand value
	list    []value        // in, not_in, between, includes_all
	pattern *regexp.Regexp // matches
	instant time.Time      // before, after
	span    int64          // within_last, within_next, more_than_ago: milliseconds
	yearly  bool           // within_last, within_next: of anniversaries
	zone    *zoneRule      // of anniversaries, or of dates without an offset; nil is UTC for those
	rows    *rowTest       // some
	version *versionTest   // opVersion
}

// preparePredicate validates and prepares an operator. Its errors are a safeguard: the parser rejects the
// same mistakes with better messages.
func preparePredicate(o *audience.Operator, mode caseMode) (predicate, error) {
	p := predicate{op: o.Op, mode: mode, operand: valueOf(o.Operand)}
	if o.Ref != "" {
		return p, fmt.Errorf("ref %q has no earlier step to refer to", o.Ref)
	}
	if o.Version {
		return prepareVersion(o)
	}
	switch o.Op {
	case audience.OpEq, audience.OpIncludes:
		p.op = audience.OpEq
		return p, requireKind(o, &p.operand, numberValue, textValue, boolValue)
	case audience.OpNeq:
		p.scope = ofNone
		return p, requireKind(o, &p.operand, numberValue, textValue, boolValue)
	case audience.OpIn, audience.OpIncludesAny, audience.OpNotIn, audience.OpIncludesAll, audience.OpBetween:
		return p.prepareList(o)
	case audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte:
		p.operand = ordering(p.operand)
		return p, requireKind(o, &p.operand, numberValue, textValue)
	case audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith:
		if o.Op == audience.OpNotContains {
			p.scope = ofNone
		}
		if mode == caseFolded {
			p.operand.text = fold(p.operand.text)
		}
		return p, requireKind(o, &p.operand, textValue)
	case audience.OpMatches:
		return p.preparePattern(o)
	case audience.OpSome:
		return p.prepareRows(o)
	case audience.OpExists, audience.OpBlank:
		p.scope = ofWhole
		return p, requireKind(o, &p.operand, boolValue)
	case audience.OpBefore, audience.OpAfter:
		t, ok := p.operand.date()
		p.instant = t
		if !ok {
			return p, fmt.Errorf("%s needs a date", o.Op)
		}
	case audience.OpWithinLast, audience.OpMoreThanAgo, audience.OpWithinNext:
		p.yearly = o.Yearly
		if o.Yearly || o.Zone != (audience.TimeZone{}) {
			p.zone = newZoneRule(o.Zone)
		}
		span, ok := o.Operand.(audience.Millis)
		p.span = int64(span)
		if !ok || span <= 0 {
			return p, fmt.Errorf("%s needs a duration", o.Op)
		}
	default:
		return p, fmt.Errorf("unknown operator %q", o.Op)
	}
	return p, nil
}

func (p predicate) prepareList(o *audience.Operator) (predicate, error) {
	list, _ := o.Operand.([]any)
	p.list = make([]value, len(list))
	for i := range list {
		p.list[i] = valueOf(list[i])
	}
	switch o.Op {
	case audience.OpBetween:
		if len(p.list) != 2 {
			return p, fmt.Errorf("%s needs a list of two", o.Op)
		}
		p.list[0], p.list[1] = ordering(p.list[0]), ordering(p.list[1])
	case audience.OpNotIn:
		p.scope = ofNone
	case audience.OpIncludesAll:
		p.scope = ofWhole
	default:
		p.op = audience.OpIn
	}
	return p, requireKind(o, &p.operand, listValue)
}

func (p predicate) preparePattern(o *audience.Operator) (predicate, error) {
	expr := p.operand.text
	if p.mode == caseFolded {
		expr = "(?i)" + expr
	}
	re, err := regexp.Compile(expr)
	p.pattern = re
	if err == nil {
		err = requireKind(o, &p.operand, textValue)
	}
	return p, err
}

// ordering converts the operand of an ordering operator: a quoted number becomes a number.
func ordering(operand value) value {
	if n, ok := operand.asNumber(); ok {
		return value{kind: numberValue, number: n}
	}
	return operand
}

func requireKind(o *audience.Operator, v *value, kinds ...valueKind) error {
	if !slices.Contains(kinds, v.kind) {
		return fmt.Errorf("%s cannot be used with the operand %v", o.Op, o.Operand)
	}
	return nil
}

// fits reports whether a scalar matches the operand at now. For a negation it evaluates the positive form.
func (p *predicate) fits(v *value, now int64) bool {
	switch p.op {
	case audience.OpEq, audience.OpNeq:
		return v.is(&p.operand, p.mode)
	case audience.OpIn, audience.OpNotIn:
		for i := range p.list {
			if v.is(&p.list[i], p.mode) {
				return true
			}
		}
		return false
	case audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte:
		return ordered(p.op, v, &p.operand, p.mode)
	case audience.OpBetween:
		return ordered(audience.OpGte, v, &p.list[0], p.mode) && ordered(audience.OpLte, v, &p.list[1], p.mode)
	case audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith, audience.OpMatches:
		return p.textual(v)
	case opVersion:
		return p.version.fits(v)
	default:
		return p.dated(v, now)
	}
}

// is reports whether a scalar, converted to the operand's type, equals the operand.
func (v *value) is(operand *value, mode caseMode) bool {
	switch operand.kind {
	case numberValue:
		n, ok := v.asNumber()
		return ok && n == operand.number
	case boolValue:
		truth, ok := v.asBoolean()
		return ok && truth == operand.truth
	case textValue:
		return v.reads(operand.text, mode)
	default:
		return false
	}
}

// asBoolean reads a scalar as spreadsheets and databases write booleans.
func (v *value) asBoolean() (truth, ok bool) {
	if truth, ok = v.booleanWord(); ok {
		return truth, true
	}
	n, ok := v.asNumber()
	return n == 1, ok && (n == 0 || n == 1)
}

// booleanWord is asBoolean without the numbers.
func (v *value) booleanWord() (truth, ok bool) {
	if v.kind == boolValue {
		return v.truth, true
	}
	if v.kind == textValue {
		switch v.text {
		case "true", "True", "TRUE", "t":
			return true, true
		case "false", "False", "FALSE", "f":
			return false, true
		}
	}
	return false, false
}

// reads reports whether a scalar's text is s.
func (v *value) reads(s string, mode caseMode) bool {
	if v.kind == textValue {
		return v.text == s || (mode == caseFolded && strings.EqualFold(v.text, s))
	}
	var buf [32]byte
	text := v.appendText(buf[:0])
	if string(text) == s {
		return true
	}
	return mode == caseFolded && v.kind == boolValue && strings.EqualFold(string(text), s)
}

// ordered compares a scalar with an operand: as numbers if the operand is one,
// else their texts by bytes.
func ordered(op audience.Op, v, operand *value, mode caseMode) bool {
	var sign int
	if operand.kind == numberValue {
		n, ok := v.asNumber()
		if !ok {
			return false
		}
		sign = cmp.Compare(n, operand.number)
	} else {
		sign = v.compareText(operand.text, mode)
	}
	switch op {
	case audience.OpGt:
		return sign > 0
	case audience.OpGte:
		return sign >= 0
	case audience.OpLt:
		return sign < 0
	default:
		return sign <= 0
	}
}

func (v *value) compareText(s string, mode caseMode) int {
	if mode == caseFolded {
		s = fold(s)
	}
	if v.kind != textValue {
		var buf [32]byte
		return cmp.Compare(string(v.appendText(buf[:0])), s)
	}
	if mode == caseFolded {
		return cmp.Compare(fold(v.text), s)
	}
	return cmp.Compare(v.text, s)
}

// textual evaluates a string operator on the text of a scalar.
func (p *predicate) textual(v *value) bool {
	switch {
	case p.op == audience.OpMatches:
		text, _ := v.asText()
		return p.pattern.MatchString(text)
	case v.kind != textValue: // has no capitals
		var buf [32]byte
		return within(p.op, string(v.appendText(buf[:0])), p.operand.text)
	case p.mode == caseFolded:
		return within(p.op, fold(v.text), p.operand.text)
	default:
		return within(p.op, v.text, p.operand.text)
	}
}

// within evaluates contains, starts_with or ends_with.
func within(op audience.Op, s, part string) bool {
	switch op {
	case audience.OpStartsWith:
		return strings.HasPrefix(s, part)
	case audience.OpEndsWith:
		return strings.HasSuffix(s, part)
	default:
		return strings.Contains(s, part)
	}
}

func (p *predicate) dated(v *value, now int64) bool {
	if p.yearly {
		holds, _ := p.anniversary(v, now)
		return holds
	}
	switch p.op {
	case audience.OpBefore:
		t, ok := v.date()
		return ok && t.Before(p.instant)
	case audience.OpAfter:
		t, ok := v.date()
		return ok && t.After(p.instant)
	}
	d, ok := p.instantOf(v)
	switch {
	case !ok:
		return false
	case p.op == audience.OpWithinLast:
		return now-p.span < d && d <= now
	case p.op == audience.OpWithinNext:
		return now < d && d <= now+p.span
	default:
		return d <= now-p.span
	}
}

// timed reports whether time alone can change the operator's result.
func (p *predicate) timed() bool {
	if p.op == audience.OpWithinLast || p.op == audience.OpMoreThanAgo || p.op == audience.OpWithinNext {
		return true
	}
	return p.rows != nil && p.rows.timed
}

// changes returns the first instant after now at which time alone changes a timed operator's result for a
// scalar.
func (p *predicate) changes(v *value, now int64) int64 {
	if p.yearly {
		_, next := p.anniversary(v, now)
		return next
	}
	d, ok := p.instantOf(v)
	if !ok {
		return membership.Never
	}
	if p.op == audience.OpWithinNext { // as within_last of the date one span earlier
		d -= p.span
	}
	if p.op != audience.OpMoreThanAgo && now < d {
		return d
	}
	if now < d+p.span {
		return d + p.span
	}
	return membership.Never
}

// fold applies Unicode simple case folding: two strings fold alike exactly if strings.EqualFold is true. With
// ci, ordering operators compare folded strings. Lower-case ASCII is returned without an allocation.
func fold(s string) string {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c >= utf8.RuneSelf || ('A' <= c && c <= 'Z') {
			return s[:i] + strings.Map(foldRune, s[i:])
		}
	}
	return s
}

func foldRune(r rune) rune {
	switch {
	case unicode.SimpleFold(r) == r: // also İ and ı, which have a case
		return r
	case unicode.Is(unicode.Cherokee, r): // the one script that folds to capitals
		return unicode.ToUpper(r)
	}
	return unicode.ToLower(unicode.ToUpper(r)) // through upper case, for ς, ſ and the like
}
