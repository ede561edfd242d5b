package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/klaviyo"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/audience"
)

// A channel is the administrator's half of a trigger, and a campaign (a destination with `channel`) is the editor's.
// Both are read into a preset.Config, and [OnChannel] joins them.

// campaignMaxAge is a campaign's default max_age, so that the end of a pause or an outage sends no stale messages.
const campaignMaxAge = time.Hour

var pathPattern = regexp.MustCompile(`^[^.]+(\.[^.]+)*$`)

func channelFields() []string {
	return []string{
		"description", "to", "url", "params", "secret", "credentials", "headers", "rate", "batch", "concurrency", "attempts", "map",
		"address", "consent", "exclude", "limit", "send_during", "test_addresses",
	}
}

func campaignFields() []string {
	return []string{"description", "audience", "channel", "mode", "require", "users", "max_age", "map"}
}

// ChannelResource returns the kind of stored resource that channels are. List it after [Resource], whose documents
// can have the same key.
func ChannelResource() control.Kind {
	return control.Kind{Name: control.KindChannel, Admin: true, Limit: checkLimits, Parse: func(file string, src []byte) (control.Spec, error) {
		cfg, err := parse(control.KindChannel, file, src)
		if err != nil {
			return control.Spec{}, err
		}
		joined, _ := join(preset.Config{}, cfg) // parse has reported any error
		spec := control.Spec{JSON: Marshal(cfg), Needs: needs(&joined), Listed: listed(cfg.Name, joined.Policy)}
		spec.OnFinalize = onFinalize(&joined)
		spec.Warnings = append(spec.Warnings, limitWarnings(control.KindChannel, cfg.Name, file, src)...)
		if cfg.Policy.Hours != nil {
			spec.CheckLevel = checkHoursLevel
			spec.Hours = cfg.Policy.Hours
			spec.Warnings = append(spec.Warnings, schedule.HoursWarnings("send_during of channel "+cfg.Name, spec.Hours)...)
		}
		if callsSum(&joined) {
			spec.CheckLevel = celfunc.CheckSumLevel // its level also has the hours
		}
		if cfg.Policy.Consent != preset.NoConsent {
			spec.Needs = append(spec.Needs, audience.JoinKey(audience.KindConsent, cfg.Policy.Consent))
		}
		if key := cfg.Policy.Exclude; key != "" {
			spec.Needs = append(spec.Needs, key)
			spec.Excludes = key
			spec.Fit = func(all control.Definitions) (fit control.Fit) {
				if d := all[key]; d != nil && !canExclude(d, all) {
					fit.Errors = audience.Diagnostics{{Message: fmt.Sprintf("channel %s excludes %s, which must be an active audience of users, without a holdout", cfg.Name, key)}}
				}
				fit.IfComplete = exclusionWarnings(cfg.Name, cfg.Policy.Consent, key, all)
				return fit
			}
		}
		return spec, nil
	}}
}

// policyField reads a field of a channel.
func (r *reader) policyField(cfg *preset.Config, name string, n *yaml.Node) {
	switch p := cfg.Policy; name {
	case "address":
		given := r.members(n, "address, such as {trait: email},", "trait", "field", "region")
		p.Address = preset.AddressSource{Trait: given["trait"].Value, Field: given["field"].Value, Region: strings.ToUpper(given["region"].Value)}
	case "consent":
		p.Consent = r.text(n, name)
	case "exclude":
		p.Exclude = usher.AudienceKey(r.text(n, name))
	case "limit":
		given := r.members(n, "limit, such as {count: 2, within: 7d},", "count", "within")
		p.Limit = r.whole(given["count"], "limit.count", 1, audience.CapCountMax)
		p.Within = r.duration(given["within"], "limit.within")
	case "send_during":
		p.Hours = r.hours(n, name)
	case "test_addresses":
		if n.Decode(&p.TestAddresses) != nil || slices.Contains(p.TestAddresses, "") {
			r.reportf(n, "test_addresses must be a list of addresses")
		}
	default:
		r.field(cfg, name, n)
	}
}

// hours reads the mapping of a time condition.
func (r *reader) hours(n *yaml.Node, name string) *audience.TimeOfDay {
	before := len(r.diags)
	fields := r.object(r.mapping(n, name+", such as {hour: {gte: 9, lt: 21}, tz: UTC},", 0), name, 0)
	if len(r.diags) > before {
		return nil
	}
	src, _ := outbound.JSON(written(fields)) // the reader returns only values that JSON can hold
	hours, err := audience.ParseHours(name, src)
	if found, ok := errors.AsType[audience.Diagnostics](err); ok {
		for _, d := range found {
			r.add(audience.Diagnostic{Place: r.place(n), Message: d.Message, Remedy: d.Remedy})
		}
	} else if err != nil {
		r.reportf(n, "%v", err)
	} else {
		hours.Place = r.place(n)
	}
	return hours
}

func checkHoursLevel(at level.Level) error {
	if at.HasTiming() {
		return nil
	}
	return at.Refuse(level.Level.HasTiming, "send_during")
}

// members reads a mapping of scalars with known keys. A missing one is an empty node at the mapping's place.
func (r *reader) members(n *yaml.Node, what string, known ...string) map[string]*yaml.Node {
	found := map[string]*yaml.Node{}
	for _, name := range known {
		found[name] = &yaml.Node{Line: n.Line, Column: n.Column}
	}
	for _, p := range r.mapping(n, what, 0) {
		r.text(p.value, r.word(p.key, "field", known...))
		found[p.key.Value] = p.value
	}
	return found
}

func checkChannel(channel *preset.Config) error {
	switch p := channel.Policy; {
	case !pathPattern.MatchString(p.Address.Trait):
		return preset.Invalid("address", "name the trait that holds it, as in address: {trait: email}")
	case p.Address.Field != "" && !pathPattern.MatchString(p.Address.Field):
		return preset.Invalid("address", "field must be a path in the payload, such as profile.phone_number")
	case p.Address.Region != "" && !address.IsRegion(p.Address.Region):
		return preset.Invalid("address", "region must be a country's ISO 3166 code, such as US or GB")
	case p.Consent == "":
		return preset.Invalid("consent", "is required: name a declared consent, or write consent: none for service messages")
	}
	deriveAddressKind(channel)
	_, err := join(preset.Config{}, *channel)
	return err
}

// deriveAddressKind completes a channel's policy from its preset and its map.
func deriveAddressKind(channel *preset.Config) {
	e, p := presets()[slices.Index(Names(), channel.To)], channel.Policy
	field := cmp.Or(p.Address.Field, e.address)
	p.Kind = e.kinds[field]
	if p.Kind != preset.PhoneNumber || field != klaviyo.PhoneField || p.Address.Region != "" {
		return
	}
	switch country := klaviyo.Country(channel.Map["profile"]).(type) {
	case string:
		p.Country = strings.ToUpper(country)
	case preset.Formula: // only the encoder knows each recipient's country
		p.Kind = preset.AnyAddress
	}
}

// OnChannel returns the trigger that a campaign and its channel's stored document make. The document is nil if
// there is no such channel. After an error, the result still names the campaign, its channel and its audience.
func OnChannel(campaign preset.Config, document []byte) (preset.Config, error) {
	if document == nil {
		return campaign, fmt.Errorf("there is no channel %q", audience.ClipWord(campaign.Channel))
	}
	channel, err := parse(control.KindChannel, control.KindChannel+"/"+campaign.Channel, document)
	if err != nil {
		return campaign, err
	}
	return join(campaign, channel)
}

func join(campaign, channel preset.Config) (preset.Config, error) {
	e := presets()[slices.Index(Names(), channel.To)]
	field := cmp.Or(channel.Policy.Address.Field, e.address)
	var nested any = preset.Formula("user." + preset.AddressAttribute)
	for _, name := range slices.Backward(strings.Split(field, ".")) {
		nested = map[string]any{name: nested}
	}
	cfg := channel
	cfg.Name = campaign.Name
	cfg.Channel = channel.Name
	cfg.Audience = campaign.Audience
	cfg.Require = campaign.Require
	cfg.KnownOnly = campaign.KnownOnly
	cfg.MaxAge = campaign.MaxAge
	cfg.Map, cfg.Address = nested.(map[string]any), []string{"map." + field}
	mapping.Merge(cfg.Map, channel.Map)
	fixed := slices.Collect(maps.Keys(cfg.Map))
	reserved := func(name string) bool {
		return outbound.IsEnvelope(name) || slices.ContainsFunc(fixed, func(other string) bool { return strings.EqualFold(name, other) })
	}
	for _, name := range slices.Sorted(maps.Keys(campaign.Map)) {
		if e.content != nil && !slices.Contains(e.content, name) {
			return campaign, preset.Invalid("map", "a destination on channel %s cannot set %q, only %s", channel.Name, name, strings.Join(e.content, ", "))
		}
		outer, _, _ := strings.Cut(name, "[") // many readers of forms take to[] or to[0] for to
		replacesInForm := hasFormHeader(&channel) && reserved(strings.TrimSpace(outer))
		if reserved(name) || replacesInForm {
			return campaign, preset.Invalid("map", "only channel %s can set %q: remove it", channel.Name, name)
		}
		cfg.Map[name] = campaign.Map[name]
	}
	if e.name == plainHTTP && len(channel.Map)+len(campaign.Map) == 0 {
		cfg.Map = mapping.Merge(map[string]any{"audience": preset.Formula("audience"), "key": preset.Formula("key"), "data": preset.Formula("data")}, cfg.Map)
	}
	encoder, err := Encoder(cfg)
	if err == nil && (!encoder.NeedsAddress() || slices.ContainsFunc(encoder.Addresses(), readsOtherValues)) {
		err = preset.Invalid("map", "%s is the address: leave it out, or read only user.%s there", field, preset.AddressAttribute)
	}
	return cfg, err
}

func readsOtherValues(a outbound.Address) bool {
	return len(a.Reads) > 0 || len(a.Attributes) != 1 || a.Attributes[0].Name != preset.AddressAttribute
}

// alone returns a destination as it can be checked without its channel.
func alone(cfg preset.Config) preset.Config {
	if cfg.Channel != "" {
		cfg.URL, cfg.Address = "https://channel.invalid", []string{preset.NoAddress}
	}
	return cfg
}

// canExclude reports whether a definition can be a channel's exclusion.
func canExclude(d *audience.Definition, all control.Definitions) bool {
	active := d.Status == audience.Active && campaign.InactiveOriginal(d, all) == nil
	return d.IsAudience() && d.Scope == "" && active && d.Holdout == nil
}
