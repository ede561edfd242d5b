package snowplow

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
)

// withSchema returns a self-describing JSON of a kind, VENDOR/NAME.
func withSchema(kind, data string) string {
	return fmt.Sprintf(`{"schema": "iglu:%s/jsonschema/1-0-0", "data": %s}`, kind, data)
}

// entities returns the field co.
func entities(all ...string) string {
	return fmt.Sprintf(`"co": %q`, withSchema(coreVendor+"/contexts", "["+strings.Join(all, ",")+"]"))
}

// custom returns the fields of a self-describing event.
func custom(kind, data string) string {
	return fmt.Sprintf(`"e": "ue", "ue_pr": %q`, withSchema(coreVendor+"/unstruct_event", withSchema(kind, data)))
}

// action returns the fields of an e-commerce action. Its entities are pairs of a name and data.
func action(kind string, pairs ...string) string {
	var all []string
	for pair := range slices.Chunk(pairs, 2) {
		all = append(all, withSchema(shopVendor+"/"+pair[0], pair[1]))
	}
	return custom(shopVendor+"/snowplow_ecommerce_action", `{"type": "`+kind+`", "name": "sale"}`) + ", " + entities(all...)
}

// translate translates a batch of events, each given as its fields.
func translate(t *testing.T, events ...string) *Batch {
	t.Helper()
	b, err := Translate([]byte(`{"data": [{`+strings.Join(events, "}, {")+`}]}`), false)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// demandCalls checks the members that the wanted calls name. One that is null must be missing.
func demandCalls(t *testing.T, name string, b *Batch, want ...string) {
	t.Helper()
	if len(b.Calls) != len(want) {
		t.Errorf("%s: got %d calls, want %d", name, len(b.Calls), len(want))
		return
	}
	for i, c := range b.Calls {
		var got, wanted object
		if err := errors.Join(json.Unmarshal(c.JSON, &got), json.Unmarshal([]byte(want[i]), &wanted)); err != nil {
			t.Fatal(err)
		}
		for member, value := range wanted {
			if !reflect.DeepEqual(got[member], value) {
				t.Errorf("%s: got %s, want the %s of %s", name, c.JSON, member, want[i])
			}
		}
	}
}

func TestEventsBecomeCalls(t *testing.T) {
	t.Parallel()
	const address = "https://shop.example/hats?utm_source=news&utm_campaign=spring"
	const page = `{"url": "` + address + `", "path": "/hats", "search": "?utm_source=news&utm_campaign=spring", "title": "Hats"}`
	const library = `"library": {"name": "snowplow"}`
	session := func(id string) string {
		return entities(withSchema(coreVendor+"/client_session", `{"userId": "`+id+`"}`))
	}
	for name, c := range map[string]struct{ event, want string }{
		"a page view": {
			`"e": "pv", "url": "` + address + `", "page": "Hats", "sid": "s", "tz": "UTC", "lang": "de", "aid": "shop"`,
			`{"type": "page", "properties": ` + page + `, "context": {"page": ` + page + `, "campaign": {"source": "news", "name": "spring"},
			"sessionId": "s", "timezone": "UTC", "locale": "de", "app": {"name": "shop"}, ` + library + `}}`,
		},
		"a home page":    {`"e": "pv", "url": "https://a.example"`, `{"properties": {"url": "https://a.example", "path": "/"}}`},
		"an invalid URL": {`"e": "pv", "url": "%"`, `{"type": "page", "properties": {"url": "%"}}`},
		"a structured event": {
			`"e": "se", "se_ca": "video", "se_ac": "play", "se_la": "intro", "se_va": "1.5"`,
			`{"type": "track", "event": "play", "properties": {"category": "video", "label": "intro", "value": 1.5}}`,
		},
		"a value that is no number": {`"e": "se", "se_ac": "a", "se_va": "null"`, `{"properties": {"value": "null"}}`},
		"a self-describing event": {
			custom("com.example/quiz", `{"score": 7}`) + ", " + entities(
				withSchema("com.example/ip", `{"a": 1}`), withSchema("com.example/tag", `{"n": 1}`), withSchema("org.example/tag", `{"n": 2}`),
				withSchema(ownContext, `{"groupId": "acme"}`)),
			`{"event": "quiz", "properties": {"score": 7}, "context": {"schema": "iglu:com.example/quiz/jsonschema/1-0-0", "groupId": "acme",
			"entities": {"ip": {"a": 1}, "tag": [{"n": 1}, {"n": 2}]}, ` + library + `}}`,
		},
		"a screen view":       {custom(mobileVendor+"/screen_view", `{"name": "Home"}`), `{"type": "screen", "properties": {"name": "Home"}}`},
		"a guest":             {`"e": "pv", "duid": "d", "eid": "1"`, `{"userId": null, "anonymousId": "d", "previousId": null, "messageId": "1"}`},
		"a user on a device":  {`"e": "pv", "duid": "d", "uid": 42`, `{"userId": "42", "anonymousId": "d", "previousId": "d"}`},
		"a user on a server":  {`"e": "pv", "uid": "u", "nuid": "n"`, `{"userId": "u", "anonymousId": null, "previousId": null}`},
		"an app":              {`"e": "pv", ` + session("install"), `{"anonymousId": "install"}`},
		"an app without ids":  {`"e": "pv", "uid": "u", ` + session(noDevice), `{"anonymousId": null}`},
		"the device's clock":  {`"e": "pv", "dtm": "1700000000000", "stm": "1700000001000"`, `{"timestamp": "2023-11-14T22:13:20.000Z", "sentAt": "2023-11-14T22:13:21.000Z"}`},
		"a true timestamp":    {`"e": "pv", "ttm": "1700000000000", "dtm": "1", "stm": "1700000001000"`, `{"timestamp": "2023-11-14T22:13:20.000Z", "sentAt": null}`},
		"a classic order":     {`"e": "tr", "tr_id": "7", "tr_tt": "65.0"`, `{"event": "Order Completed", "properties": {"order_id": "7", "total": 65}}`},
		"a classic line item": {`"e": "ti", "ti_id": "7", "ti_sk": "hat"`, `{"event": "transaction_item", "properties": {"order_id": "7", "product_id": "hat"}}`},
		"a classic addition": {
			custom(coreVendor+"/add_to_cart", `{"sku": "hat", "unitPrice": 20, "quantity": 2}`),
			`{"event": "Product Added", "properties": {"product_id": "hat", "price": 20, "quantity": 2}}`,
		},
	} {
		demandCalls(t, name, translate(t, c.event), c.want)
	}
}

func TestShopActionsBecomeSegmentsEvents(t *testing.T) {
	t.Parallel()
	const hat, order = `{"id": "hat", "price": 20}`, `{"transaction_id": "7", "revenue": 65}`
	const hatMembers = `"product_id": "hat", "price": 20, "quantity": 1`
	for _, c := range []struct{ action, event, properties string }{
		{action("product_view", "product", hat), "Product Viewed", hatMembers},
		{action("list_click", "product", hat), "Product Clicked", hatMembers + `, "list_id": "sale"`},
		{action("list_view", "product", hat), "Product List Viewed", `"list_id": "sale", "products": [{` + hatMembers + `}]`},
		{action("remove_from_cart", "product", hat), "Product Removed", hatMembers},
		{action("add_to_cart", "cart", `{"cart_id": "c"}`), "Product Added", `"cart_id": "c"`},
		{action("add_to_cart", "product", "null"), "Product Added", `"quantity": 1`},
		{action("promo_view", "promotion", `{"id": "p"}`), "Promotion Viewed", `"promotion_id": "p"`},
		{action("promo_click", "promotion", `{"id": "p"}`), "Promotion Clicked", `"promotion_id": "p"`},
		{action("checkout_step", "checkout_step", `{"step": 1}`, "cart", `{"total_value": 65}`), "Checkout Started", `"step": 1, "total": 65`},
		{action("checkout_step", "checkout_step", `{"step": 2}`), "Checkout Step Viewed", `"step": 2`},
		{action("transaction", "transaction", order, "product", hat), "Order Completed", `"order_id": "7", "total": 65, "revenue": 65, "products": [{` + hatMembers + `}]`},
		{action("refund", "refund", `{"transaction_id": "7", "refund_amount": 5}`), "Order Refunded", `"order_id": "7", "total": 5, "refund_amount": 5`},
		{action("trns_error", "transaction", order, "transaction_error", `{"error_code": "E"}`), "Payment Failed", `"order_id": "7", "total": 65, "revenue": 65, "error_code": "E"`},
		{action("wish"), "snowplow_ecommerce_action", `"type": "wish", "name": "sale"`},
	} {
		demandCalls(t, c.event, translate(t, c.action), fmt.Sprintf(`{"event": %q, "properties": {%s}}`, c.event, c.properties))
	}
}

func TestEachProductHasItsOwnMessageID(t *testing.T) {
	t.Parallel()
	b := translate(t, `"eid": "e", `+action("add_to_cart", "product", `{"id": "hat", "quantity": 2}`, "product", `{"id": "scarf", "quantity": null}`))
	demandCalls(t, "two products", b,
		`{"messageId": "e", "properties": {"product_id": "hat", "quantity": 2}}`,
		`{"messageId": "e:1", "properties": {"product_id": "scarf", "quantity": 1}}`)
}

func TestEveryBase64DialectKeepsTextAndLargeNumbers(t *testing.T) {
	t.Parallel()
	const data = `{"id":9007199254740993,"text":"???>>>~~~ÿ&"}`
	for padding := range 3 {
		document := []byte(withSchema("a/b", withSchema("a/b", data)) + strings.Repeat(" ", padding))
		for _, dialect := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
			text := dialect.EncodeToString(document)
			if got := translate(t, `"e": "ue", "ue_px": "`+text+`"`).Calls[0].JSON; !strings.Contains(string(got), data) {
				t.Errorf("%s: got %s, want the properties %s", text, got, data)
			}
		}
	}
}

func TestInvalidEventHasAReasonAndSparesItsBatch(t *testing.T) {
	t.Parallel()
	const depth = 9997 // the entity is at a parser's limit, and its call is beyond it
	deep := withSchema("a/b", strings.Repeat("[", depth)+strings.Repeat("]", depth))
	many := slices.Concat([]string{"page", `{"a": "` + strings.Repeat("x", 20_000) + `"}`}, slices.Repeat([]string{"product", "{}"}, 1000))
	for want, event := range map[string]string{
		`e is "xx"`:             `"e": "xx"`,
		"needs an action":       `"e": "se"`,
		"needs ue_pr or ue_px":  `"e": "ue"`,
		"ue_px is not base64":   `"e": "ue", "ue_px": "!"`,
		"ue_pr is not a JSON":   custom("a/b", `{"n": NaN}`),
		"ue_pr has the schema":  custom("b", `{}`),
		"cx is not a JSON":      `"e": "pv", "cx": "AAAA"`,
		`co has no "data"`:      `"e": "pv", "co": "{}"`,
		"co has the schema":     `"e": "pv", ` + entities("7"),
		"co is not text":        `"e": "pv", "co": {"data": []}`,
		"duid is not text":      `"e": "pv", "duid": ["d"]`,
		"dtm is not text":       `"e": "pv", "dtm": true`,
		"at most 262144":        `"e": "pv", "other": "` + strings.Repeat("x", eventMax) + `"`,
		"nested too deeply":     `"e": "pv", ` + entities(deep),
		"would add over 16 MiB": action("add_to_cart", many...),
	} {
		b := translate(t, `"e": "pv"`, `"uid": "u", `+event, action("add_to_cart", "product", "{}", "product", "{}"))
		demandCalls(t, want, b, `{"type": "page"}`, `{"event": null, "userId": "u"}`, `{"type": "track"}`, `{"type": "track"}`)
		if got := b.Calls[1]; got.Event != 1 || got.Invalid == nil || !strings.Contains(got.Invalid.Detail, want) {
			t.Errorf("got event %d with %v, want event 1 with %q", got.Event, got.Invalid, want)
		}
		if got := string(b.Calls[1].JSON); !strings.HasPrefix(got, `{"type":"Snowplow: `) {
			t.Errorf("got %s, want a type that a node rejects", got)
		}
	}
}

func TestURLIsReadAsABrowserDoes(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"https://a.example/sale-50%-off?utm_source=mail": "/sale-50%-off|?utm_source=mail|mail",
		"https://a.example/sale?utm_source=mail#50%":     "/sale|?utm_source=mail|mail",
		"https://a.example?utm_source=50%+off;%21":       "/|?utm_source=50%+off;%21|50% off;!",
		"https://a.example/#/cart?utm_source=mail":       "/||",
		"https://a.example/für dich":                     "/f%C3%BCr%20dich||",
		"/50%?utm%5Fsource=a&utm_source=b":               "/50%|?utm%5Fsource=a&utm_source=b|a",
		"about:blank":                                    "||",
	} {
		e := &event{fields: object{"url": address}}
		page := e.page()
		if got := textOf(page["path"]) + "|" + textOf(page["search"]) + "|" + textOf(e.campaign()["source"]); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

func TestTranslationIsBounded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		event string
		times int
	}{
		"products": {action("add_to_cart", slices.Repeat([]string{"product", "{}"}, 1000)...), 11},
		"escapes":  {`"e": "pv", "url": "/` + strings.Repeat("\xff", 100_000) + `"`, 9},
		"objects":  {`"e": "pv", "other": [` + strings.Repeat("{},", 50_000) + `{}]`, 5},
		"numbers":  {custom("a/b", "["+strings.Repeat("0,", 100_000)+"0]"), 5},
	} {
		b := translate(t, slices.Repeat([]string{`"uid": "u", ` + c.event}, c.times)...)
		first, last := b.Calls[0], b.Calls[len(b.Calls)-1]
		if first.Invalid != nil || last.Invalid == nil || !strings.Contains(string(last.JSON), `"userId":"u"`) {
			t.Errorf("%s: got %v first and %.200s last, want only the last rejected, with its id", name, first.Invalid, last.JSON)
		}
	}
}

func TestOnlyEmptyContainersCountTwice(t *testing.T) {
	t.Parallel()
	e := new(event)
	if _, err := e.decode([]byte(`{"a": [{"x": 1}, {}, [], "b,c", null]}`)); err != nil || e.values != 10 {
		t.Errorf("got %d values and %v, want 10", e.values, err)
	}
}

func TestInvalidBodyIsRefused(t *testing.T) {
	t.Parallel()
	for _, body := range []string{``, `[]`, `{}`, `null`, `{"data": {}}`, `{"data": null}`, `{"data": [{}`, `{"data": []} x`} {
		if _, err := Translate([]byte(body), false); !errors.Is(err, ErrNotBatch) {
			t.Errorf("%s: got %v, want %v", body, err, ErrNotBatch)
		}
	}
	if _, err := Translate([]byte(`{"data": [`+strings.Repeat("0,", sdkevent.BatchMax)+`0]}`), false); !errors.Is(err, sdkevent.ErrTooMany) {
		t.Errorf("one event too many: got %v, want %v", err, sdkevent.ErrTooMany)
	}
}

// FuzzTranslate checks that the gateway can read every call, because one that it cannot would fail its batch.
func FuzzTranslate(f *testing.F) {
	f.Add(`{"e": "se", "se_ac": "a", "se_va": "1e999", "url": "http://a/?utm_source=%"}, 7, null, []`)
	f.Add("{" + action("add_to_cart", "product", "7", "product", `{"id": {}}`, "cart", "[]") + "}")
	f.Add("{" + action("trns_error", "transaction", "null") + "}, {" + custom(coreVendor+"/add_to_cart", "null") + "}")
	f.Add(`{"e": "pv", "url": "//a/50%?utm_term=%2#%", "cx": "eyJkYXRhIjpbXX0", "dtm": 1}, {"e": "tr", "e": "ti"}`)
	f.Fuzz(func(t *testing.T, events string) {
		b, err := Translate([]byte(`{"data": [`+events+`]}`), true)
		if err != nil {
			return
		}
		for _, c := range b.Calls {
			if one, err := sdkevent.ParseBatch(c.JSON); err != nil || len(one.Events) != 1 {
				t.Errorf("%s: got %v, want one event", c.JSON, err)
			}
		}
	})
}
