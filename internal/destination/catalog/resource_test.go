package catalog

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

const cart = "audience: cart\nwhen: {event: Product Added}\n---\ndestination: crm\naudience: cart\n"

func parseFile(text string) (*control.Documents, error) {
	return control.Kinds{Resource(), ChannelResource()}.Parse(map[string][]byte{"f.yaml": []byte(text)})
}

func TestBesideAudiences(t *testing.T) {
	t.Parallel()
	docs, err := parseFile(cart + "url: https://crm.example\nrate: 7/h\nmap: {a: '007', b: 'true', c: {formula: '{\"a\": 1}'}, d: 1e3, e: \"x\\ny\", '<<': 1}\n")
	if err != nil {
		t.Fatal(err)
	}
	spec := docs.Resources[0].Spec
	text, err := YAML(spec.JSON)
	if err != nil || len(spec.Audiences) != 1 || spec.Audiences[0] != "cart" {
		t.Fatalf("got %+v (%v)", spec, err)
	}
	if again, err := parseFile(string(text)); err != nil || string(again.Resources[0].Spec.JSON) != string(spec.JSON) {
		t.Errorf("this does not read back as %s (%v):\n%s", spec.JSON, err, text)
	}
	_, err = parseFile(cart + "url: https://crm.example\nsecret: whsec_s3cr3t\n")
	if err == nil || !strings.HasPrefix(err.Error(), "f.yaml:7:9: ") || strings.Contains(err.Error(), "s3cr3t") {
		t.Errorf("got %v, want an error at 7:9 without the secret", err)
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	for src, want := range map[string]int{
		"to: fcm\nmap: {token: {formula: data.token}}":                1,
		"to: fcm\nmap: {token: {formula: data.token}}\nmode: trigger": 0,
		"to: klaviyo":               1,
		"to: klaviyo\nusers: known": 0,
	} {
		docs, err := parseFile(cart + "credentials: ${KEY}\n" + src)
		if err != nil {
			t.Fatal(err)
		}
		if got := docs.Resources[0].Spec.Warnings; len(got) != want {
			t.Errorf("%q: got %v, want %d", src, got, want)
		}
	}
}

func TestMirrorWhoseExitsLookLikeEntriesIsReported(t *testing.T) {
	t.Parallel()
	const vendor = "credentials: ${KEY}\nusers: known\nto: "
	for _, c := range []struct{ fields, want string }{
		{vendor + "klaviyo\nmap: {metric: Cart Abandoned}", "map.metric"},
		{vendor + "klaviyo\nmap: {metric: {formula: audience}}", "map.metric"},
		{vendor + "klaviyo\nmap: {metric: Cart Abandoned}\nmode: trigger", ""},
		{vendor + "klaviyo\nmap: {metric: {formula: \"entered ? 'In' : 'Out'\"}}", ""},
		{vendor + "klaviyo\nmap: {value: 1}", ""},
		{vendor + "braze\nbody: event\nmap: {name: Cart Abandoned}", "map.name"},
		{vendor + "braze\nmap: {name: Ann}", ""},
		{vendor + "segment\nmap: {event: Cart Abandoned}", "map.event"},
		{"body: segment\nmap: {event: Cart Abandoned}", "map.event"},
		{"body: segment\nmap: {properties: {a: 1}}", ""},
		{"map: {user: {formula: key}}", "map"},
		{"map: {user: {formula: key}}\nheaders: {X-Type: {formula: transition.type}}", ""},
		{"map: {all: {formula: transition}}", ""},
		{"", ""},
	} {
		docs, err := parseFile(cart + "url: https://crm.example\n" + c.fields)
		if err != nil {
			t.Fatal(err)
		}
		got := docs.Resources[0].Spec.Warnings
		if len(got) != min(len(c.want), 1) || len(got) > 0 && !strings.Contains(got[0].Message, c.want+" makes") {
			t.Errorf("%q: got %v, want a warning only about %q", c.fields, got, c.want)
		}
	}
}

// TestSchema keeps the editors' schema in step with the parser.
func TestSchema(t *testing.T) {
	t.Parallel()
	var schema struct {
		Definitions struct {
			Destination struct {
				Properties map[string]struct {
					Enum    []string
					Pattern string
				}
			}
		}
	}
	if err := json.Unmarshal(audience.Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	got := schema.Definitions.Destination.Properties
	if names, want := slices.Sorted(maps.Keys(got)), slices.Sorted(slices.Values(append(fields(), Kind, control.KindChannel))); !slices.Equal(names, want) {
		t.Errorf("got fields %v, want %v", names, want)
	}
	var bodies []string
	for _, e := range presets() {
		bodies = append(bodies, e.bodies...)
	}
	if !slices.Equal(got["to"].Enum, Names()) || !slices.Equal(got["body"].Enum, bodies) || got["rate"].Pattern != ratePattern || got[Kind].Pattern != namePattern {
		t.Errorf("got %+v", got)
	}
}

func TestMapAgainstCarry(t *testing.T) {
	t.Parallel()
	const (
		trigger    = "mode: trigger\nmap: "
		attributes = "attribute: device\nvalue: {context: device.token}\n---\nattribute: stated\nvalue: {trait: email}\n---\n"
		email      = trigger + "{email: {formula: data.a}}"
	)
	for _, c := range []struct{ carried, destination, want string }{
		{"total: {trait: t}", trigger + "{v: {formula: data.total}}", ""},
		{"total: {trait: t}", trigger + "{v: {formula: data.totl}}", `map.v reads data.totl, which is not carried by audience cart; carry has "total"`},
		{"total: {trait: t}", trigger + "{v: [{formula: 'data.?sum'}]}", "map.v.0 reads data.sum, which is not carried"},
		{"total: {trait: t}", "headers: {X-Sum: {formula: 'transition.data[\"sum\"]'}}", "headers.X-Sum reads data.sum, which is not carried"},
		{"a: {trait: t}", "map: {v: {formula: 'data.a + 1.0'}}", "the exits of audience cart do not carry"},
		{"a: {trait: t, on_exit: true}", "map: {v: {formula: data.a}}", ""},
		{"a: {trait: t}", "map: {v: {formula: 'has(data.a) ? data.a : 0'}, w: {formula: 'entered ? data.a : 0'}, x: {formula: 'data.?a'}}", ""},
		{"a: {trait: t}", "map: {email: {formula: data.a}}", "add on_change: true"},
		{"a: {trait: t, on_change: true}", "map: {email: {formula: data.a}}", ""}, // an exit has its entry's address
		{"a: {trait: t}", email, ""},
		{"a: {attribute: stated}", email, ""},
		{"a: {context: device.token, trusted_only: true}", email, ""},
		{"a: {context: device.token}", trigger + "{v: {formula: data.a}}", ""},
		{"a: {context: device.token}", email, "add trusted_only: true"},
		{"a: {last: email, of: Subscribed, within: 1d}", email, "add trusted_only: true"},
		{"a: {formula: v, with: {v: {context: device.token}}}", email, "add trusted_only: true"},
		{"a: {formula: v, with: {v: {trait: email}}}", email, ""},
		{"a: {formula: 'stated + device'}", email, "add trusted_only: true"},
		{"a: {trait: t, from_pages: true}", email, "remove from_pages"},
	} {
		docs, err := parseFile(attributes + strings.Replace(cart, "---", "carry: {"+c.carried+"}\n---", 1) + "url: https://crm.example\n" + c.destination)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, w := range docs.Warnings(audience.SessionIdle) {
			if strings.HasPrefix(w.Message, "destination crm: ") && !strings.Contains(w.Message, "look like entries") {
				got = append(got, w.Message+"; "+w.Remedy)
			}
		}
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s with %s: got %q, want %q", c.carried, c.destination, got, c.want)
		}
	}
}

const (
	formHeader  = "url: https://crm.example\nheaders: {content-type: 'Application/X-WWW-Form-Urlencoded ; charset=utf-8'}\n"
	formChannel = "channel: sms\naddress: {trait: phone, field: number}\nconsent: none\n" + formHeader
)

func TestFinalizeNamesWhatWillSendForms(t *testing.T) {
	t.Parallel()
	const trigger = cart + "mode: trigger\n"
	type result struct{ named, warned bool }
	for src, want := range map[string]result{
		trigger + formHeader + "map: {a: b}": {named: true},
		trigger + formHeader:                 {warned: true},
		formChannel:                          {named: true},

		trigger + formHeader + "to: segment\ncredentials: ${KEY}\nmap: {a: b}":                 {},
		trigger + "url: https://crm.example\nheaders: {Content-Type: text/plain}\nmap: {a: b}": {},
	} {
		docs, err := parseFile(src)
		testutil.Must(t, err)
		spec := docs.Resources[0].Spec
		warned := len(spec.Warnings) == 1 && spec.Warnings[0].Lenient
		isNamedAt := func(at level.Level) bool { return spec.OnFinalize != nil && spec.OnFinalize(at) != "" }
		if got := (result{named: isNamedAt(level.Base), warned: warned}); got != want {
			t.Errorf("got %+v, want %+v for\n%s", got, want, src)
		}
		if isNamedAt(level.Previous) {
			t.Errorf("got a change from level 23, which already sends forms, for\n%s", src)
		}
	}
}

func TestCampaignCannotReplaceAFieldOfItsChannelsForm(t *testing.T) {
	t.Parallel()
	for field, refused := range map[string]bool{"number[]": true, "bcc[0]": true, "tags[]": false} {
		_, err := OnChannel(preset.Config{Map: map[string]any{field: "x"}}, []byte(formChannel))
		if (err != nil) != refused {
			t.Errorf("%s: got %v, want a refusal: %t", field, err, refused)
		}
	}
}
