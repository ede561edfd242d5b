package main

import (
	"encoding/xml"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// atWidth is the width of the column of instants in a timeline.
const atWidth = 10

// timeline describes a failed test up to the first difference.
func (t *testRun) timeline() string {
	var b strings.Builder
	fmt.Fprintf(&b, "FAIL %s: %s (%s)\n", t.audience, t.name(), t.test.Place)
	if t.err != nil {
		fmt.Fprintf(&b, "  %v\n", t.err)
		return b.String()
	}
	if t.test.Traits != nil {
		momentLine(&b, ' ', 0, "traits "+formatValue(t.test.Traits))
	}
	t.moments(&b)
	if w := t.outcome.Wrong; w != nil {
		momentLine(&b, '-', w.At, fmt.Sprintf("%s %s was expected, at %s", w.What, w.Want, w.Place))
		momentLine(&b, '+', w.At, w.What+" "+w.Got)
	}
	for _, miss := range t.misses {
		for _, line := range nearMissLines(&miss, audience.Millis(miss.Event.At-t.test.Start).String()) {
			fmt.Fprintf(&b, "  %s\n", line)
		}
	}
	for _, d := range t.unread {
		fmt.Fprintf(&b, "  %s\n    %s\n", d.Message, d.Remedy)
	}
	return b.String()
}

// warning names the entry that follows the end of a test.
func (t *testRun) warning() string {
	return fmt.Sprintf("%s: %s (%s): %s at %s, after the test has ended",
		t.audience, t.name(), t.test.Place, formatTransitionKind(t.later), t.laterAt())
}

func (t *testRun) laterAt() audience.Millis {
	return audience.Millis(t.later.Position.At - t.test.Start)
}

// moments writes the test's inputs and transitions up to the first difference, and then the expected (-) and
// the actual (+) transition in time order.
func (t *testRun) moments(b *strings.Builder) {
	missing := t.outcome.Missing
	for i := range t.outcome.Moments {
		m := &t.outcome.Moments[i]
		if missing != nil && missing.At < m.At {
			missingLine(b, missing)
			missing = nil
			if t.outcome.Surplus == nil {
				return
			}
		}
		if m == t.outcome.Surplus {
			surplusLines(b, m)
			break
		}
		momentLine(b, ' ', m.At, formatMoment(m))
	}
	if missing != nil {
		missingLine(b, missing)
	}
}

func missingLine(b *strings.Builder, e *audience.TestExpectation) {
	momentLine(b, '-', e.At, formatExpectation(e)+" was expected, at "+e.String())
}

func surplusLines(b *strings.Builder, m *dryrun.Moment) {
	momentLine(b, '+', m.At, formatMoment(m))
	for _, r := range m.Transition.Because {
		fmt.Fprintf(b, "  %*s    [%s] %s\n", atWidth, "", mark(r.True), formatReason(r))
	}
}

func momentLine(b *strings.Builder, mark byte, at audience.Millis, words string) {
	fmt.Fprintf(b, "%c %*s  %s\n", mark, atWidth, at, words)
}

func formatMoment(m *dryrun.Moment) string {
	if p := m.Transition; p != nil {
		if p.MergedWith != "" {
			return fmt.Sprintf("-> %s %s, cause %s with %s", p.Key, p.Kind, p.Cause, p.MergedWith)
		}
		return fmt.Sprintf("-> %s, cause %s", formatTransitionKind(p), p.Cause)
	}
	text := m.Input.Call
	if m.Input.Name != "" {
		text += " " + m.Input.Name
	}
	if len(m.Input.Event) > 0 {
		text += " " + formatValue(m.Input.Event)
	}
	return text
}

func formatExpectation(e *audience.TestExpectation) string {
	return keyedKind(e.Key, expectedKind(e))
}

// keyedKind prefixes "entered" or "exited" with a key, if there is one.
func keyedKind(key membership.UserKey, kind string) string {
	return strings.TrimLeft(oneLine(string(key))+" "+kind, " ")
}

func formatTransitionKind(p *membership.Published) string {
	return keyedKind(entityKey(p), p.Kind.String())
}

// entityKey returns the key of an entity's transition, and "" for a user's.
func entityKey(p *membership.Published) membership.UserKey {
	if p.Scope == "" {
		return ""
	}
	return p.Key
}

func expectedKind(e *audience.TestExpectation) string {
	if e.Entered {
		return "entered"
	}
	return "exited"
}

// testResult is the --json form of a test's result. Instants are offsets from the test's start, in the syntax
// of definitions.
type testResult struct {
	Audience membership.AudienceKey `json:"audience"`
	Test     string                 `json:"test"`
	File     string                 `json:"file"`
	Line     int                    `json:"line"`
	Passed   bool                   `json:"passed"`
	Error    string                 `json:"error,omitempty"`
	Expected []testTransition       `json:"expected"`
	Observed []testTransition       `json:"observed"`
	// Matched is how many transitions are as expected before the first
	// difference.
	Matched int `json:"matched"`
	// WrongValue describes the first attribute or data that differs.
	WrongValue string `json:"wrongValue,omitempty"`
	// NearMisses are as in an explanation, with times in Unix milliseconds.
	NearMisses []membership.NearMiss `json:"nearMisses,omitempty"`
	// Warning names an entry that follows the end of a test that passed.
	Warning string `json:"warning,omitempty"`
}

type testTransition struct {
	At   string `json:"at"`
	Type string `json:"type"`
	// Key is set if an expectation names it, and for an entity.
	Key membership.UserKey `json:"key,omitempty"`
}

func newTestResult(t *testRun) testResult {
	r := testResult{
		Audience: t.audience, Test: t.name(), File: t.test.File, Line: t.test.Line, Passed: t.passed(),
		Expected: []testTransition{}, Observed: []testTransition{},
	}
	if t.err != nil {
		r.Error = t.err.Error()
		return r
	}
	r.Matched = t.outcome.Matched
	r.NearMisses = t.misses
	if t.later != nil {
		r.Warning = t.warning()
	}
	if t.outcome.Wrong != nil {
		r.WrongValue = t.outcome.Wrong.String()
	}
	for i := range t.outcome.Expected {
		e := &t.outcome.Expected[i]
		r.Expected = append(r.Expected, testTransition{e.At.String(), expectedKind(e), e.Key})
	}
	for _, m := range t.outcome.Moments {
		if m.Transition != nil {
			r.Observed = append(r.Observed, testTransition{m.At.String(), m.Transition.Kind.String(), entityKey(m.Transition)})
		}
	}
	return r
}

// The subset of JUnit XML that all its readers accept: every attribute that a common schema requires, and no
// element that one lacks.
type (
	junitSuites struct {
		XMLName  xml.Name     `xml:"testsuites"`
		Name     string       `xml:"name,attr"`
		Tests    int          `xml:"tests,attr"`
		Failures int          `xml:"failures,attr"`
		Errors   int          `xml:"errors,attr"`
		Time     string       `xml:"time,attr"`
		Suites   []junitSuite `xml:"testsuite"`
	}
	junitSuite struct {
		Name      string      `xml:"name,attr"`
		Tests     int         `xml:"tests,attr"`
		Failures  int         `xml:"failures,attr"`
		Errors    int         `xml:"errors,attr"`
		Skipped   int         `xml:"skipped,attr"` // always 0
		Time      string      `xml:"time,attr"`
		Timestamp string      `xml:"timestamp,attr"`
		File      string      `xml:"file,attr,omitempty"`
		Cases     []junitCase `xml:"testcase"`
		took      float64
	}
	junitCase struct {
		Name      string        `xml:"name,attr"`
		ClassName string        `xml:"classname,attr"`
		File      string        `xml:"file,attr,omitempty"`
		Line      int           `xml:"line,attr,omitempty"`
		Time      string        `xml:"time,attr"`
		Failure   *junitFailure `xml:"failure,omitempty"` // an unexpected outcome
		Error     *junitFailure `xml:"error,omitempty"`   // an invalid test line
	}
	junitFailure struct {
		Message string `xml:"message,attr"`
		Type    string `xml:"type,attr"`
		Text    string `xml:",chardata"`
	}
)

// junit returns the XML report, with one suite per audience. With strict, a warning is a failure.
func junit(all []*testRun, begun time.Time, strict bool) []byte {
	report := junitSuites{Name: "usher test", Tests: len(all)}
	total := 0.0
	for _, t := range all {
		n := len(report.Suites)
		if n == 0 || report.Suites[n-1].Name != string(t.audience) {
			report.Suites = append(report.Suites, junitSuite{
				Name: string(t.audience), File: t.test.File, Timestamp: begun.UTC().Format("2006-01-02T15:04:05")})
			n++
		}
		report.Suites[n-1].add(t, strict)
		total += t.took.Seconds()
	}
	for i := range report.Suites {
		report.Failures += report.Suites[i].Failures
		report.Errors += report.Suites[i].Errors
	}
	report.Time = seconds(total)
	data, err := xml.MarshalIndent(report, "", "  ")
	if err != nil {
		panic("usher: a report of plain text cannot be encoded: " + err.Error())
	}
	return append([]byte(xml.Header), append(data, '\n')...)
}

func (s *junitSuite) add(t *testRun, strict bool) {
	c := junitCase{Name: t.name(), ClassName: string(t.audience), File: t.test.File, Line: t.test.Line, Time: seconds(t.took.Seconds())}
	s.Tests++
	switch {
	case t.err != nil:
		s.Errors++
		c.Error = &junitFailure{Message: t.summary(), Type: "unusable", Text: t.timeline()}
	case !t.passed():
		s.Failures++
		c.Failure = &junitFailure{Message: t.summary(), Type: "difference", Text: t.timeline()}
	case strict && t.later != nil:
		s.Failures++
		c.Failure = &junitFailure{Message: t.warning(), Type: "warning", Text: t.warning()}
	}
	s.took += t.took.Seconds()
	s.Time = seconds(s.took)
	s.Cases = append(s.Cases, c)
}

// summary describes the first difference in one line.
func (t *testRun) summary() string {
	switch o := t.outcome; {
	case t.err != nil:
		return t.err.Error()
	case o.Missing == nil && o.Surplus == nil:
		return o.Wrong.String()
	case o.Missing == nil:
		return fmt.Sprintf("%s at %s was not expected", formatTransitionKind(o.Surplus.Transition), o.Surplus.At)
	case o.Surplus == nil:
		return fmt.Sprintf("%s at %s did not happen", formatExpectation(o.Missing), o.Missing.At)
	default:
		return fmt.Sprintf("%s at %s was expected; %s at %s happened", formatExpectation(o.Missing), o.Missing.At,
			formatTransitionKind(o.Surplus.Transition), o.Surplus.At)
	}
}

func seconds(s float64) string { return fmt.Sprintf("%.3f", s) }
