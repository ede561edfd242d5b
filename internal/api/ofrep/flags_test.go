package ofrep

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestAllFlagsAreEncodedLikeSingleOnes(t *testing.T) {
	t.Parallel()
	audiences, attributes := []membership.AudienceKey{"vip", "cart-2"}, []string{"name"}
	for _, names := range []Names{{}, {Audiences: audiences}, {Attributes: attributes}, {Audiences: audiences, Attributes: attributes}} {
		f := &Flags{Names: names}
		f.Profile.Memberships = []membership.AudienceKey{"vip"}
		f.Profile.Values = membership.Values{"name": `"<Ann>"`}
		singles := []evaluation{}
		for _, key := range names.Audiences {
			singles = append(singles, f.one(string(key)))
		}
		for _, name := range names.Attributes {
			singles = append(singles, f.one(name))
		}
		want, err := json.Marshal(map[string]any{"flags": singles})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := f.appendAll(nil); err != nil || string(got) != string(want) {
			t.Errorf("%+v: got %s, %v, want %s", names, got, err, want)
		}
	}
}

func TestDecoderReturnsTheNamesOfEachResponse(t *testing.T) {
	t.Parallel()
	var decoder Decoder
	for _, response := range []string{
		`{"profile":{"key":"ann","memberships":["a"]},"names":{"audiences":["a","b"],"attributes":["c"]}}`,
		`{"profile":{"key":"ben","attributes":{"c":12345678901234567}},"names":{"audiences":["a","b"],"attributes":["c"]}}`,
		`{"profile":{"key":"ann"},"names":{"audiences":["a"]},"later":1}`,
		`{"profile":{"key":"ann"},"names":{}}`,
	} {
		want := new(Flags)
		if err := json.Unmarshal([]byte(response), want); err != nil {
			t.Fatal(err)
		}
		if got, err := decoder.Decode([]byte(response)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", response, got, err, want)
		}
	}
	if got, err := decoder.Decode([]byte(`{"profile":`)); err == nil {
		t.Errorf("got %+v for a truncated response, want an error", got)
	}
}
