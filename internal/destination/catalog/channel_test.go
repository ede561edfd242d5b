package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	mailURL     = "url: 'https://mail.example', "
	mailPolicy  = "address: {trait: email}, consent: none, "
	mailChannel = mailURL + mailPolicy
	vendor      = mailChannel + "credentials: '${KEY}', to: "
)

// joined returns the trigger of a campaign on a channel, as a node reads it from their canonical forms.
func joined(channel, campaign string) (preset.Config, error) {
	docs, err := parseFile(fmt.Sprintf("%s---\n{channel: email, %s}\n---\n{channel: email, destination: d, %s}", scopes, channel, campaign))
	if err == nil {
		err = docs.CheckComplete()
	}
	if err != nil {
		return preset.Config{}, err
	}
	cfg, err := Parse("d", docs.Resources[1].Spec.JSON)
	if err != nil {
		return cfg, err
	}
	return OnChannel(cfg, docs.Resources[0].Spec.JSON)
}

func TestBadChannelsAndCampaignsAreRefused(t *testing.T) {
	t.Parallel()
	const review = "audience: review, "
	for _, c := range [][3]string{
		{mailURL + "consent: none", review, "address: name the trait"},
		{mailURL + "consent: none, address: email", review, "{trait: email}, must be a mapping"},
		{mailURL + "consent: none, address: {trait: [a]}", review, "trait must be text"},
		{mailURL + "consent: none, address: {trait: a, field: a..b}", review, "field must be a path"},
		{mailURL + "consent: none, address: {trait: a, region: UK}", review, "such as US or GB"},
		{mailURL + "address: {trait: email}", review, "consent: is required"},
		{mailURL + "address: {trait: email}, consent: news", review, `unknown consent "news"`},
		{mailPolicy, review, "url: is required"},
		{mailChannel + "to: mail", review, `unknown preset "mail"`},
		{mailChannel + "to: klaviyo, credentials: pk_1", review, "a stored channel cannot contain a secret"},
		{mailChannel + "audience: review", review, `unknown field "audience"`},
		{mailChannel + "exclude: nobody", review, `unknown audience "nobody"`},
		{mailChannel + "exclude: team", review, "active audience of users"},
		{mailChannel + "exclude: null", review, "exclude is empty"},
		{mailChannel + "limit: 2", review, "must be a mapping"},
		{mailChannel + "limit: {count: 2}", review, "limit.within must be a duration"},
		{mailChannel + "limit: {within: 1d}", review, "limit.count must be a whole number from 1 to 100"},
		{mailChannel + "limit: {count: 1, within: 1d, per: user}", review, `unknown field "per"`},
		{mailChannel + "send_during: 9-21", review, "send_during, such as"},
		{mailChannel + "send_during: {}", review, "send_during"},
		{mailChannel + "send_during: {hours: {gte: 9}}", review, `"hours"`},
		{mailChannel + "send_during: {hour: {gte: 21, lt: 9}}", review, "send_during"},
		{mailChannel + "send_during: {hour: {gte: 9}, tz: Paris}", review, `"Paris"`},
		{mailChannel, review + "send_during: {hour: {gte: 9}}", "send_during is a field of the channel"},
		{mailChannel + "test_addresses: a@example.com", review, "must be a list"},
		{mailChannel + "map: {to: {formula: data.email}}", review, "to is the address"},
		{mailChannel + "map: {to: {formula: userId}}", review, "to is the address"},

		{mailChannel, "", "give audience"},
		{mailChannel, review + "mode: mirror", "is a trigger"},
		{mailChannel, "audience: team", "account has no owner"},
		{mailChannel, review + "url: 'https://other.example'", "url is a field of the channel"},
		{mailChannel, review + "address: none", "address is a field of the channel"},
		{mailChannel, review + "consent: none", "consent is a field of the channel"},
		{mailChannel, review + "map: {a: {formula: '1 +'}}", "map.a"},
		{mailChannel, review + "map: {To: a}", `only channel email can set "To"`},
		{mailChannel, review + "map: {bcc: a}", `only channel email can set "bcc"`},
		{mailChannel + "map: {stream: ads}", review + "map: {Stream: a}", `only channel email can set "Stream"`},
		{vendor + "klaviyo", review + "map: {profile: {id: a}}", `cannot set "profile"`},
		{vendor + "braze", review + "map: {external_id: a}", `cannot set "external_id"`},
		{vendor + "segment", review + "map: {userId: a}", `cannot set "userId"`},
		{vendor + "fcm", review + "map: {fid: a}", `cannot set "fid"`},
	} {
		if _, err := joined(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("channel {%s}, campaign {%s}: got %v, want %q", c[0], c[1], err, c[2])
		}
	}
	if _, err := ParseWebhooks("f", []byte("d: {to: http, url: 'https://d.example', audience: a, channel: email}")); err == nil {
		t.Error("a webhook with a channel: got no error")
	}
}

func TestChannelsSupplyTheAddress(t *testing.T) {
	t.Parallel()
	var entry usher.Transition
	testutil.Must(t, json.Unmarshal([]byte(`{"type":"entered","audience":"review","key":"order:A","scope":"order","userId":"ann","position":"1-1-0"}`), &entry))
	for _, c := range [][3]string{
		{mailChannel, "", `{"audience":"review","data":{},"key":"order:A","to":"A"}`},
		{mailChannel + "map: {from: shop, to: [{formula: user.ADDRESS}]}", "map: {template: t}", `{"from":"shop","template":"t","to":["A"]}`},
		{mailURL + "consent: none, address: {trait: a, field: sms.number}, map: {sms: {x: 1}}", "", `{"sms":{"number":"A","x":1}}`},
		{vendor + "klaviyo", "map: {metric: M}", `{"email":"A","external_id":"ann"}`},
		{vendor + "braze", "map: {name: M}", `"email":"A","external_id":"ann","name":"M"`},
		{vendor + "segment", "map: {event: M}", `"traits":{"email":"A"}`},
		{vendor + "fcm", "map: {notification: {title: M}}", `"token":"A"`},
	} {
		cfg, err := joined(c[0], "audience: review, "+c[1])
		testutil.Must(t, err)
		encoder, err := Encoder(cfg)
		testutil.Must(t, err)
		item, err := encoder.EncodeFor("id", &entry, preset.WithAddress(nil, "A"))
		if got := string(item.Split()[0].Body); err != nil || !strings.Contains(got, c[2]) || cfg.MaxAge != time.Hour {
			t.Errorf("channel {%s}: got %s, max_age %v, %v; want %s, 1h", c[0], got, cfg.MaxAge, err, c[2])
		}
	}
}

func TestChannelsSendOnlyWhatTheirVendorCanUse(t *testing.T) {
	t.Parallel()
	const (
		sms      = mailURL + "consent: none, credentials: '${KEY}', to: klaviyo, address: {trait: phone, field: profile.phone_number"
		national = "(415) 555-0101"
	)
	var entry usher.Transition
	testutil.Must(t, json.Unmarshal([]byte(`{"type":"entered","audience":"review","key":"ann","userId":"ann","position":"1-1-0"}`), &entry))
	for _, c := range []struct{ channel, address, want string }{ // want is empty for a skip
		{mailChannel, "n/a", "n/a"},
		{mailChannel, "+1 415 555 0101", "+1 415 555 0101"},
		{vendor + "klaviyo", "Ann@example.com", "Ann@example.com"},
		{vendor + "klaviyo", "n/a", ""},
		{vendor + "braze", "+14155550101", ""},
		{vendor + "segment", "ann@", ""},
		{sms + "}", national, ""},
		{sms + "}", "+1 " + national, "+14155550101"},
		{sms + ", region: us}", national, "+14155550101"},
		{sms + "}, map: {profile: {location: {country: US}}}", national, "+14155550101"},
		{sms + "}, map: {profile: {location: {country: {formula: '\"US\"'}}}}", national, "+14155550101"},
		{sms + "}, map: {profile: {location: {country: {formula: '\"US\"'}}}}", "n/a", ""},
	} {
		cfg, err := joined(c.channel, "audience: review")
		testutil.Must(t, err)
		encoder, err := Encoder(cfg)
		testutil.Must(t, err)
		value, usable := cfg.Policy.Usable(c.address)
		item, err := encoder.EncodeFor("id", &entry, preset.WithAddress(nil, value))
		if sent := usable && err == nil; sent != (c.want != "") || !strings.Contains(string(item.Body), c.want) {
			t.Errorf("%q on channel {%s}: got %s, usable: %t, %v; want %q", c.address, c.channel, item.Body, usable, err, c.want)
		}
	}
}

func TestCapWarningNamesLimit(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]bool{"channel: email": true, mailURL + "mode: trigger, require: b": true, mailURL + "mode: trigger": false} {
		docs, err := parseFile(`[{audience: a, when: {event: A}}, {audience: b, when: {event: B}},
{cap: c, audiences: [a, b], max_entries: {count: 1, within: 1d}}, {destination: d, audience: a, ` + fields + "}]")
		testutil.Must(t, err)
		got := slices.ContainsFunc(docs.Warnings(60_000), func(d audience.Diagnostic) bool { return strings.Contains(d.Remedy, "channel's limit") })
		if got != want {
			t.Errorf("a warning for {%s}: got %t, want %t", fields, got, want)
		}
	}
}

func TestSchemaHasTheFieldsOfChannelsAndCampaigns(t *testing.T) {
	t.Parallel()
	var schema struct {
		Definitions struct {
			Channel     struct{ Properties map[string]any }
			Destination struct {
				Dependencies map[string]struct{ PropertyNames struct{ Enum []string } }
			}
		}
	}
	testutil.Must(t, json.Unmarshal(audience.Schema(), &schema))
	got := slices.Sorted(maps.Keys(schema.Definitions.Channel.Properties))
	if want := slices.Sorted(slices.Values(append(channelFields(), control.KindChannel))); !slices.Equal(got, want) {
		t.Errorf("a channel: got %v, want %v", got, want)
	}
	got = schema.Definitions.Destination.Dependencies["channel"].PropertyNames.Enum
	if want := append([]string{Kind}, campaignFields()...); !slices.Equal(got, want) {
		t.Errorf("a campaign: got %v, want %v", got, want)
	}
}

func TestHoursAreStoredAndNeedFinalizing(t *testing.T) {
	t.Parallel()
	const channel = mailChannel + "send_during: {hour: {gte: 9, lt: 21}, weekday: [mon], tz: {trait: timezone, else: Europe/Paris}}"
	cfg, err := joined(channel, "audience: review")
	testutil.Must(t, err)
	if got, want := cfg.Policy.Hours.TimeZone(), (audience.TimeZone{Trait: "timezone", Name: "Europe/Paris"}); got != want {
		t.Errorf("the zone: got %v, want %v", got, want)
	}
	spec, err := ChannelResource().Parse("f", []byte("{channel: email, "+channel+"}"))
	testutil.Must(t, err)
	testutil.Must(t, spec.CheckLevel(level.Newest))
	if err := spec.CheckLevel(level.Base); !errors.Is(err, level.ErrNotFinalized) {
		t.Errorf("before finalizing: got %v, want %v", err, level.ErrNotFinalized)
	}
}

func TestListSumNeedsFinalizing(t *testing.T) {
	t.Parallel()
	const (
		total   = "{total: {formula: 'string(data.prices.sum())'}}"
		hook    = "destination: d, audience: a, "
		channel = "channel: c, address: {trait: email}, consent: none, " + mailURL
	)
	for fields, kind := range map[string]control.Kind{
		hook + mailURL + "map: ":                                      Resource(),
		hook + mailURL + "headers: ":                                  Resource(),
		hook + "url: 'https://mail.example/{total}', params: ":        Resource(),
		hook + "channel: c, map: ":                                    Resource(),
		channel + "map: ":                                             ChannelResource(),
		channel + "send_during: {hour: {gte: 9}, tz: UTC}, headers: ": ChannelResource(),
	} {
		spec, err := kind.Parse("f", []byte("{"+fields+total+"}"))
		testutil.Must(t, err)
		if spec.CheckLevel == nil || !errors.Is(spec.CheckLevel(level.Previous), level.ErrNotFinalized) {
			t.Fatalf("%s: got no refusal before finalizing, want one", fields)
		}
		testutil.Must(t, spec.CheckLevel(level.Newest))
	}
}
