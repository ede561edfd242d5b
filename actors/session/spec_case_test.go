package session_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestCases runs testdata/spec/*.txt: small cases whose wants were derived
// from SPEC.md, not from the output; they cannot be rewritten. The index
// testdata/spec/index says which sentence of SPEC.md each case stands for.
//
//	=== NAME
//	KEY: WHEN | MORE          an audience; MORE are further keys of the document
//	@ SET                     the audiences of another set begin
//	--
//	idle DURATION
//	no-activity NAME
//	TIME NAME {FIELDS}        a track event; or page, screen, identify ..., traits, tick
//	TIME rules SET
//	--
//	TIME +KEY CAUSE FIELD=VALUE ...    entered; - is exited
//	TIME rejected REASON
//	refused TEXT              the definitions are, with TEXT in the error
//	warned TEXT
//
// FIELDS are YAML. Where they are none of an event's, they are its
// properties. o is the event time, sid context.sessionId and start
// context.sessionStart. An audience says everyone: true, unless MORE says
// otherwise. Every timeline runs as it stands, with the session encoded and
// decoded before every line, and with every line given twice.
func TestCases(t *testing.T) {
	total := 0
	for _, file := range caseFiles(t) {
		for _, c := range readCases(t, file) {
			total++
			t.Run(c.file+"/"+c.name, c.run)
		}
	}
	t.Logf("%d cases", total)
}

func caseFiles(t *testing.T) []string {
	files, err := filepath.Glob("testdata/spec/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	return files
}

// specCase is one case of a file.
type specCase struct {
	file, name            string
	rules, timeline, want []string
}

func readCases(t *testing.T, path string) []specCase {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	file := strings.TrimSuffix(filepath.Base(path), ".txt")
	known := make(map[string]bool)
	var out []specCase
	for i, body := range strings.Split("\n"+string(text), "\n=== ") {
		if i == 0 {
			continue
		}
		name, body, _ := strings.Cut(body, "\n")
		parts := strings.Split(strings.ReplaceAll("\n"+strings.TrimRight(body, "\n")+"\n", "\n--\n", "\n\n--\n\n"), "\n--\n")
		if len(parts) != 3 {
			t.Fatalf("%s: %s has %d parts, want 3", path, name, len(parts))
		}
		if known[name] {
			t.Errorf("%s: two cases are called %q", path, name)
		}
		known[name] = true
		out = append(out, specCase{file, name, caseLines(parts[0]), caseLines(parts[1]), caseLines(parts[2])})
	}
	return out
}

func caseLines(text string) []string {
	var out []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			out = append(out, line)
		}
	}
	return out
}

func (c *specCase) run(t *testing.T) {
	sets, err := c.sets()
	if len(c.want) > 0 && strings.HasPrefix(c.want[0], "refused ") {
		if text := strings.TrimPrefix(c.want[0], "refused "); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got error %v, want one with %q", err, text)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	want := c.checkWarnings(t)
	for _, mode := range []string{"plain", "snapshot", "twice"} {
		cr := &caseRun{script: script{t: t, sets: sets, set: sets[""], ev: rules.NewEvaluator()}}
		cr.play(c.timeline, mode)
		cr.compare(mode, want)
	}
}

// sets compiles the sets of rules by name.
func (c *specCase) sets() (map[string]*rules.RuleSet, error) {
	texts, names := map[string]string{"": ""}, []string{""}
	for _, line := range c.rules {
		if set, begins := strings.CutPrefix(line, "@ "); begins {
			names = append(names, set)
			continue
		}
		texts[names[len(names)-1]] += "---\n" + caseDocument(line) + "\n"
	}
	sets := make(map[string]*rules.RuleSet)
	for i, name := range names {
		defs, err := rules.Parse("case.yaml", []byte(texts[name]))
		if err != nil {
			return nil, err
		}
		versioned := make([]audience.Versioned, len(defs))
		for j, d := range defs {
			versioned[j] = audience.Versioned{Definition: d, Version: uint64(i + 1)}
		}
		if sets[name], err = rules.Compile(uint64(i+1), versioned); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

// caseDocument writes an audience's line as a document.
func caseDocument(line string) string {
	if strings.HasPrefix(line, "{") {
		return line // a whole document
	}
	line, more, _ := strings.Cut(line, " | ")
	key, when, _ := strings.Cut(line, ": ")
	if more != "" {
		more = ", " + more
	}
	if !strings.Contains(more, "everyone:") {
		more += ", everyone: true"
	}
	return fmt.Sprintf("{audience: %s, when: %s%s}", key, when, more)
}

// checkWarnings checks and removes the wanted lines that begin with "warned".
func (c *specCase) checkWarnings(t *testing.T) []string {
	var want, text []string
	for _, line := range c.want {
		if warning, is := strings.CutPrefix(line, "warned "); is {
			text = append(text, warning)
		} else {
			want = append(want, line)
		}
	}
	var docs []string
	for _, line := range c.rules {
		docs = append(docs, caseDocument(line))
	}
	if len(text) == 0 {
		return want
	}
	defs, err := rules.Parse("case.yaml", []byte(strings.Join(docs, "\n---\n")))
	if err != nil {
		t.Fatal(err)
	}
	warnings := rules.Judge(defs, audience.SessionIdle)
	if len(warnings) != len(text) {
		t.Errorf("got warnings %v, want %q", warnings, text)
	}
	for _, w := range text {
		if !strings.Contains(fmt.Sprint(warnings), w) {
			t.Errorf("got warnings %v, want one with %q", warnings, w)
		}
	}
	return want
}

// caseRun is one run of a case.
type caseRun struct {
	script
	got []caseTransition
}

// caseTransition is a transition or rejection in the form of a case's want.
type caseTransition struct {
	head   string
	fields map[string]string
}

func (r *caseRun) play(timeline []string, mode string) {
	for _, line := range timeline {
		if idle, ok := strings.CutPrefix(line, "idle "); ok {
			d, err := audience.ParseDuration(idle)
			if err != nil {
				r.t.Fatal(err)
			}
			r.cfg.Idle = d
			continue
		}
		if name, ok := strings.CutPrefix(line, "no-activity "); ok {
			r.cfg.NoActivity = append(r.cfg.NoActivity, name)
			continue
		}
		if r.session == nil {
			r.session = session.New("u", r.set, r.cfg)
		}
		in := r.caseInput(line)
		if mode == "snapshot" {
			r.restore()
		}
		out, err := r.session.Step(r.ev, in)
		if err != nil {
			r.got = append(r.got, caseTransition{head: fmt.Sprintf("%s rejected %s", caseTime(in.At), strings.SplitN(err.Error(), ":", 2)[0])})
			continue
		}
		for _, tr := range out.Transitions {
			r.got = append(r.got, describeTransition(&tr))
		}
		if in.Kind == rules.RulesInput {
			r.set = in.Rules
		}
		if mode == "twice" {
			r.again(in)
		}
	}
}

func (r *caseRun) caseInput(line string) rules.Input {
	at, rest, _ := strings.Cut(line, " ")
	head, body, _ := strings.Cut(rest, "{")
	word, name, _ := strings.Cut(strings.TrimSpace(head), " ")
	if !slices.Contains([]string{"track", "page", "screen", "identify", "group", "alias", "traits", "tick", "rules"}, word) {
		word, name = "track", strings.TrimSpace(head)
	}
	out := at + " " + word + " " + strings.TrimSpace(name)
	if body != "" {
		out += " " + caseFields(r.t, word, "{"+body)
	}
	return r.input(out)
}

// caseFields writes YAML fields as the JSON of a script's line.
func caseFields(t *testing.T, word, text string) string {
	defs, err := rules.Parse("fields", fmt.Appendf(nil, "{audience: a, when: {event: A}, tests: [{expect: [], timeline: [{at: 0s, track: A, properties: %s}]}]}", text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	fields, _ := defs[0].Tests[0].Timeline[0].Event["properties"].(map[string]any)
	known := []string{"properties", "context", "traits", "o", "timestamp", "messageId", "userId", "anonymousId", "sid", "start"}
	event := false
	for name := range fields {
		event = event || slices.Contains(known, name)
	}
	if !event && word != "traits" {
		fields = map[string]any{"properties": fields}
	}
	for short, long := range map[string]string{"sid": "sessionId", "start": "sessionStart"} {
		v, has := fields[short]
		if !has {
			continue
		}
		delete(fields, short)
		context, _ := fields["context"].(map[string]any)
		if context == nil {
			context = map[string]any{}
		}
		context[long] = v
		fields["context"] = context
	}
	out, err := json.Marshal(fields)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return string(out)
}

func describeTransition(tr *membership.Transition) caseTransition {
	sign, name, expires, by := "+", string(tr.Audience), "never", "input"
	if tr.Kind == membership.Exited {
		sign = "-"
	}
	if tr.Shadow {
		name = "shadow." + name
	}
	if tr.ExpiresAt != membership.Never {
		expires = caseTime(tr.ExpiresAt)
	}
	if tr.Position.Seq == 0 {
		by = "deadline"
	}
	fields := map[string]string{
		"order": fmt.Sprint(tr.Position.Order), "session": tr.SessionID, "expires": expires, "by": by, "event": tr.EventName,
		"version": fmt.Sprint(tr.Version), "user": tr.UserID, "anonymous": tr.AnonymousID, "message": tr.MessageID,
	}
	for i, r := range tr.Because {
		seen, _ := json.Marshal(r.Observed)
		text := fmt.Sprintf("%s,%s,%v", seen, strings.ReplaceAll(r.Needs, " ", ""), r.True)
		if r.Inexact {
			text += ",inexact"
		}
		fields[fmt.Sprintf("because%d", i)] = text
	}
	return caseTransition{head: fmt.Sprintf("%s %s%s %s", caseTime(tr.Position.At), sign, name, tr.Cause), fields: fields}
}

// caseTime writes an instant as a duration since 0s, in the longest units.
func caseTime(at int64) string { return audience.Millis(at - start).String() }

// compare checks the transitions against the wanted ones, in order and by the fields that each names.
func (r *caseRun) compare(mode string, want []string) {
	r.t.Helper()
	for i := range max(len(want), len(r.got)) {
		wanted, fields := "nothing more", []string(nil)
		if i < len(want) {
			words := strings.Fields(want[i])
			wanted = strings.Join(words[:min(3, len(words))], " ")
			fields = words[min(3, len(words)):]
		}
		if i >= len(r.got) {
			r.t.Errorf("%s: got nothing more, want %s", mode, wanted)
			return
		}
		if got := r.got[i].head; got != wanted {
			r.t.Errorf("%s: got %s, want %s", mode, got, wanted)
			return
		}
		for _, f := range fields {
			name, value, _ := strings.Cut(f, "=")
			if got, known := r.got[i].fields[name]; got != value || !known {
				r.t.Errorf("%s: %s: %s is %q, want %q", mode, wanted, name, got, value)
			}
		}
	}
}
