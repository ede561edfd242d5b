package catalog

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

const cart = "audience: cart\nwhen: {event: Product Added}\n---\ndestination: crm\naudience: cart\n"

func parseFile(text string) (*control.Documents, error) {
	return control.Kinds{Resource()}.Parse(map[string][]byte{"f.yaml": []byte(text)})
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
		"to: segment\nmap: {traits: {a: {formula: data.a}}}":          1,
		"to: segment\nmap: {traits: {a: {formula: 'data.?a'}}}":       0,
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
	if names, want := slices.Sorted(maps.Keys(got)), slices.Sorted(slices.Values(append(fields(), Kind))); !slices.Equal(names, want) {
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
