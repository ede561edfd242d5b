package mapping_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const wire = `{"type":"entered","audience":"cart","version":3,"key":"ann","userId":"ann","n":5,"position":"1795428000123-48213-0",
"at":"2026-11-23T10:00:00.123Z","cause":"event","event":{"name":"Product Added"},"expiresAt":null,"because":null,"omitted":["photos"],
"data":{"cart":[{"name":"Hat","price":12},{"name":"Mug","price":7.5}],"order":9007199254740993,"email":"ann@example.com"}}`

func apply(t *testing.T, formula string) (string, error) {
	t.Helper()
	var transition usher.Transition
	if err := json.Unmarshal([]byte(wire), &transition); err != nil {
		t.Fatal(err)
	}
	template, err := mapping.Compile("map", map[string]any{"v": []any{preset.Formula(formula)}})
	if err != nil {
		return "", err
	}
	fields, err := template.Apply(&mapping.Input{ID: "id-1", Transition: &transition})
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(fields["v"])
	return string(text[1 : len(text)-1]), err
}

func TestFormulas(t *testing.T) {
	t.Parallel()
	for formula, want := range map[string]string{
		`data.cart`:                                                `[{"name":"Hat","price":12},{"name":"Mug","price":7.5}]`,
		`data.cart.map(p, p.name).join(", ")`:                      `"Hat, Mug"`,
		`data.cart.map(p, p.price).join("+")`:                      `"12+7.5"`,
		`data.cart[0].price + data.cart[1].price`:                  `19.5`,
		`data.order`:                                               `9007199254740993`,
		`[id, entered, transition.type, transition.n, event.name]`: `["id-1",true,"entered",5,"Product Added"]`,
		`[userId, anonymousId, because]`:                           `["ann","",[]]`,
		`string(data.cart[0].price * 100000.0 + 1.0)`:              `"1200001"`,
		`[string(dyn(1234567.5)), string(7), string(data.order)]`:  `["1234567.5","7","9007199254740993"]`,
		`sha256((" \t" + data.email).trim())`:                      `"71d4f55f72fa128dfb468a1a3901507c804b74316488744d769d7f4b16696476"`,
		`"ÄNN@Example.COM".lowerAscii()`:                           `"Änn@example.com"`,
		`data.?coupon.optMap(c, sha256(c))`:                        ``,
		`data.?coupon`:                                             ``,
		`data.?coupon.orValue("none")`:                             `"none"`,
		`data.?email`:                                              `"ann@example.com"`,
		`{"items": size(data.cart), "none": null}`:                 `{"items":2,"none":null}`,
		`timestamp(at) + duration("1h")`:                           `"2026-11-23T11:00:00.123Z"`,
	} {
		if got, err := apply(t, formula); got != want || err != nil {
			t.Errorf("%s: got %s (%v), want %s", formula, got, err, want)
		}
	}
}

// TestErrors also checks that no error quotes personal data.
func TestErrors(t *testing.T) {
	t.Parallel()
	for formula, want := range map[string]string{
		`data.coupon`:                        `.?coupon`,
		`data.photos`:                        `omitted`,
		`data[data.email]`:                   `no such key`,
		`timestamp(data.email)`:              ``,
		`int(data.email)`:                    ``,
		`duration(data.email)`:               ``,
		`timestamp(at).getHours(data.email)`: ``,
		`"a".matches(data.email + "(")`:      ``,
		`sha256(data.order)`:                 `overload`,
		`data.cart.trim()`:                   `overload`,
		`1.0 / 0.0`:                          `finite`,
		`b"bytes"`:                           `JSON`,
		`{1: 2}`:                             `keys`,
		`data.cart.join(",")`:                `join`,
		`traits.email`:                       `the variables are`,
		`data.`:                              `Syntax error`,
		`[dyn(1)]` + strings.Repeat(".map(a, dyn([a, a]))", 30): `256 KB`,
		`["text"]` + strings.Repeat(".map(a, a + a)", 30):       `cost limit`,
	} {
		_, err := apply(t, formula)
		if err == nil || !strings.HasPrefix(err.Error(), "map.v.0: ") || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "ann@") {
			t.Errorf("%.50s: got %v, want an error in map.v.0 with %q", formula, err, want)
		}
	}
}

func TestGreetingOfTheManual(t *testing.T) {
	t.Parallel()
	const greeting = `data.?name.orValue("") == "" ? "Hello!" : "Hello " + data.name + "!"`
	for data, want := range map[string]string{`{"name": "Ann"}`: `"Hello Ann!"`, `{"name": ""}`: `"Hello!"`, `{"a": ""}`: `"Hello!"`} {
		if got, err := apply(t, strings.ReplaceAll(greeting, "data", data)); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", data, got, err, want)
		}
	}
}
