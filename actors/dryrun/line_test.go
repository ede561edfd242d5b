package dryrun_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// FuzzParseLine compares ParseLine with encoding/json's reading of the same object.
func FuzzParseLine(f *testing.F) {
	for _, line := range []string{
		`{"t":"2026-01-01T00:00:00.000Z","kind":"event","body":{"type":"track","event":"A","userId":"u"}}`,
		`{"kind":"tick", "t" : "2026-01-01T00:00:00Z" }`, `{"kind":"traits","t":"2026-01-01T00:00:00Z","body":[1,{"a":"]}\""}]}`,
		`{"t":"2026-01-01T00:00:00Z","body":{}}`, `{"type":"track","kind":"event"}`, `{"k\u0069nd":"x","note":"\"kind\""}`, `{"kind":5,"t":null}`, `{"kind":"tick"`, `{} "kind"`, `{"kind":"event","t":"2026-01-01T00:00:00Z","body":-1.5e3,"a":[true,null]}`,
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		m, err := dryrun.ParseLine(line)
		var rejected *membership.Rejection
		if err != nil && !errors.As(err, &rejected) {
			t.Fatalf("%q: %v is not a rejection", line, err)
		}
		if m.At < dryrun.FromTimestamp || m.Kind > rules.TickInput {
			t.Fatalf("%q: got %+v", line, m)
		}
		var members map[string]json.RawMessage
		if json.Unmarshal(line, &members) != nil || members == nil || repeats(line, len(members)) {
			return
		}
		_, typed := members["type"]
		kind, enveloped := members["kind"]
		if members["t"] != nil && members["body"] != nil && !enveloped && !typed && err != nil {
			return // an envelope that lacks its kind
		}
		if !enveloped || typed || !bytes.Contains(line, []byte(`"kind"`)) {
			if m.At != dryrun.FromTimestamp || m.Kind != rules.EventInput || err != nil || !bytes.Equal(m.Body, line) {
				t.Fatalf("%q is no envelope: got %+v, %v", line, m, err)
			}
			return
		}
		if err != nil {
			return
		}
		var at, word string
		_ = json.Unmarshal(members["t"], &at) // stays empty if it is no text
		_ = json.Unmarshal(kind, &word)
		want, _ := time.Parse(time.RFC3339, at)
		if m.At != want.UnixMilli() || word == "tick" != (m.Kind == rules.TickInput) || word != "tick" && !bytes.Equal(bytes.TrimSpace(m.Body), bytes.TrimSpace(members["body"])) {
			t.Fatalf("%q: got %+v, want t %s, kind %s, body %s", line, m, at, word, members["body"])
		}
	})
}

// repeats reports whether a JSON object has a duplicate field.
func repeats(line []byte, names int) bool {
	d := json.NewDecoder(bytes.NewReader(line))
	if _, err := d.Token(); err != nil {
		return true
	}
	members := 0
	for d.More() {
		var value json.RawMessage
		if _, err := d.Token(); err != nil {
			return true
		}
		if err := d.Decode(&value); err != nil {
			return true
		}
		members++
	}
	return members != names
}

// TestAppendTransition compares the specialized encoder with a round trip of the wire format.
func TestAppendTransition(t *testing.T) {
	full := membership.Published{N: 3, Transition: membership.Transition{
		Kind: membership.Entered, Audience: "a-1", Version: 2, Shadow: true, Key: "ü \"1\"", UserID: "ü \"1\"", AnonymousID: "d\u2028",
		SessionID: "s", Position: membership.Position{At: 1767225600123, Seq: 7, Order: 1}, Cause: membership.CauseEvent,
		MessageID: "m\t", EventName: "<A&B>", ExpiresAt: 1767225600124,
		Because: []membership.Reason{
			{Condition: "event A", Observed: 2, Needs: ">= 2", True: true, Inexact: true},
			{Condition: "trait x", Observed: map[string]any{"a": []any{1.5, nil, true}}, Needs: "exists"},
			{Condition: "trait y", Observed: "t", Needs: "= t"}, {Condition: "z", Observed: nil}, {Observed: false}, {Observed: 1e300},
		},
	}}
	bare := membership.Published{N: 2, Transition: membership.Transition{Kind: membership.Exited, Audience: "b", Key: "k", Cause: membership.CauseWindow, ExpiresAt: membership.Never}}
	named := bare
	named.EventName = "B"
	for _, p := range []membership.Published{full, bare, named} {
		line := dryrun.AppendTransition([]byte("before "), &p)
		got := decoded(t, strings.TrimPrefix(string(line), "before "))
		wire, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		if want := decoded(t, strings.Replace(string(wire), `"id":"`+p.ID()+`",`, "", 1)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	const want = `{"key":"k","audience":"b","n":2,"type":"exited","at":"1970-01-01T00:00:00.000Z","cause":"window","live":true,"version":0,` +
		`"position":"0-0-0","expiresAt":null,"because":[]}`
	if got := string(dryrun.AppendTransition(nil, &bare)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func decoded(t *testing.T, text string) map[string]any {
	t.Helper()
	var object map[string]any
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return object
}
