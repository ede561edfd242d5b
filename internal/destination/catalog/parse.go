package catalog

import (
	"cmp"
	"errors"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	namePattern     = `^[A-Za-z0-9-]{1,64}$` // that of a consumer
	audiencePattern = `^[a-z0-9-]+$`
	ratePattern     = `^([0-9]+(?:\.[0-9]+)?)/(s|m|min|h)$`

	concurrencyMax = 256
	batchMax       = 1000
	secretsMax     = 2
)

// fields lists a destination's fields in the order in which they are written.
func fields() []string {
	return []string{
		"description", "audience", "to", "url", "params", "secret", "credentials", "headers", "body",
		"mode", "require", "from", "users", "on_erasure", "max_age", "rate", "batch", "concurrency", "attempts",
		"ack_wait", "address", "map",
	}
}

// Parse reads one stored destination, in YAML or JSON. It refuses literal
// secrets. The error is an [audience.Diagnostics].
func Parse(file string, src []byte) (preset.Config, error) { return parse(Kind, file, src) }

func parse(kind, file string, src []byte) (preset.Config, error) {
	r := &reader{file: file}
	var cfg preset.Config
	if root := r.root(src); root != nil {
		cfg = r.stored(kind, root)
	} else if len(r.diags) == 0 {
		r.reportf(&yaml.Node{}, "the file defines no %s", kind)
	}
	if len(r.diags) > 0 {
		return preset.Config{}, r.diags
	}
	return cfg, nil
}

func (r *reader) stored(kind string, root *yaml.Node) preset.Config {
	pairs := r.mapping(root, "a "+kind, 0)
	i := slices.IndexFunc(pairs, func(p pair) bool { return p.key.Value == kind })
	if i < 0 {
		r.reportf(root, "a %s starts with %[1]s: NAME", kind)
		return preset.Config{}
	}
	for _, p := range pairs {
		// An empty audience would mean all audiences, and an empty secret no signature.
		emptyText := p.value.Kind == yaml.ScalarNode && p.value.Value == ""
		empty := isNull(p.value) || emptyText
		if empty && p.key.Value != "description" {
			r.reportf(p.key, "%s is empty: give it a value, or remove it", audience.ClipWord(p.key.Value))
		}
	}
	name := pairs[i].value
	cfg := r.destination(kind, name, root, slices.Delete(pairs, i, i+1))
	for _, path := range literalSecrets(&cfg) {
		r.add(audience.Diagnostic{
			Place:   r.place(find(root, path)),
			Message: strings.Join(path, ".") + ": a stored " + kind + " cannot contain a secret",
			Excerpt: "      | (not shown)",
			Remedy:  "store it with `usher secrets set` and write ${secret:NAME}; or write ${NAME} or ${file:PATH}, and allow it with `usher serve --destination-secret NAME=HOST`",
		})
	}
	if names := outbound.Placeholders(cfg.URL); len(names) > 0 && len(cfg.Params) == 0 {
		r.reportf(find(root, []string{"url"}), "url: {%s} is not defined in params", names[0])
	}
	return cfg
}

// ParseWebhooks reads the webhooks file, which maps names to destinations. They
// are sorted by name. The error is an [audience.Diagnostics].
func ParseWebhooks(file string, src []byte) ([]preset.Config, error) {
	r := &reader{file: file}
	var all []preset.Config
	if root := r.root(src); root != nil {
		for _, p := range r.mapping(root, "the file", 0) {
			before := len(r.diags)
			pairs := r.mapping(p.value, "webhook "+audience.ClipWord(p.key.Value), 0)
			if len(r.diags) > before {
				continue
			}
			cfg := r.destination("webhook", p.key, p.value, pairs)
			unsigned := slices.ContainsFunc(pairs, func(p pair) bool { return p.key.Value == "to" || p.key.Value == "headers" })
			if len(r.diags) == before && len(cfg.Secrets) == 0 && cfg.Body != "segment" && !unsigned {
				r.reportf(p.key, "webhook %s: secret is required: whsec_ followed by base64, such as from `openssl rand -base64 32`; write `to: http` to send unsigned requests", cfg.Name)
			}
			all = append(all, cfg)
		}
	}
	if len(all) == 0 && len(r.diags) == 0 {
		r.reportf(&yaml.Node{}, "the file defines no webhook")
	}
	if len(r.diags) > 0 {
		return nil, r.diags
	}
	slices.SortFunc(all, func(a, b preset.Config) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

func (r *reader) destination(kind string, name, n *yaml.Node, pairs []pair) preset.Config {
	before := len(r.diags)
	cfg := preset.Config{Name: name.Value, To: plainHTTP, Mode: preset.Mirror}
	if !regexp.MustCompile(namePattern).MatchString(cfg.Name) || isNull(name) {
		r.reportf(name, "a %s's name has 1 to 64 letters, digits and dashes", kind)
	}
	known := fields()
	read := r.field
	check := checkDelivery
	if kind == control.KindChannel {
		known = channelFields()
		read = r.policyField
		check = checkChannel
		cfg.Mode, cfg.Policy = preset.Trigger, new(preset.Policy)
	} else if kind == Kind && slices.ContainsFunc(pairs, func(p pair) bool { return p.key.Value == control.KindChannel }) {
		known = campaignFields()
		cfg.To = ""
		cfg.Mode = preset.Trigger
		cfg.MaxAge = campaignMaxAge
	}
	for _, p := range pairs {
		switch {
		case !slices.Contains(known, "to") && p.key.Value == "to" && p.value.Value == preset.Workers:
			r.reportf(p.key, "a worker group cannot use a channel: remove channel")
		case kind == Kind && !slices.Contains(known, p.key.Value) && slices.Contains(channelFields(), p.key.Value):
			r.reportf(p.key, "%s is a field of the channel, which an administrator defines: remove it here", p.key.Value)
		case !slices.Contains(known, p.key.Value):
			r.unknown(p.key, "field", known)
		case !isNull(p.value), p.key.Value == "require": // an empty one would drop the check
			read(&cfg, p.key.Value, p.value)
		}
	}
	if len(r.diags) == before {
		r.checkGroupFields(kind, &cfg, pairs)
	}
	if len(r.diags) > before {
		return cfg
	}
	err := check(&cfg)
	if invalid, ok := errors.AsType[*preset.FieldError](err); ok {
		n = find(n, invalid.Path)
	}
	if err != nil {
		r.reportf(n, "%v", err)
	}
	return cfg
}

func checkDelivery(cfg *preset.Config) error {
	switch {
	case cfg.Channel != "" && (cfg.Mode != preset.Trigger || cfg.Audience == usher.AllAudiences):
		return preset.Invalid("channel", "a destination on a channel is a trigger of one audience: give audience, and leave out mode")
	case cfg.Mode == preset.Trigger && cfg.FromMembers:
		return preset.Invalid("from", "a trigger sends only new entries; from: members needs mode: mirror")
	case cfg.Mode == preset.Trigger && cfg.RemoveErased:
		return preset.Invalid("on_erasure", "a trigger sends no exits; on_erasure: remove needs mode: mirror")
	case cfg.Mode == preset.Mirror && cfg.Require != "":
		return preset.Invalid("require", "a mirror sends every transition; require needs mode: trigger")
	case cfg.Require != "" && cfg.Audience == usher.AllAudiences:
		return preset.Invalid("require", "it needs an audience: with all audiences, an entry into %s would be sent too", cfg.Require)
	case cfg.Mode == preset.Mirror && cfg.MaxAge > 0:
		return preset.Invalid("max_age", "a mirror sends every transition; max_age needs mode: trigger")
	}
	_, err := Encoder(alone(*cfg))
	return err
}

func (r *reader) field(cfg *preset.Config, name string, n *yaml.Node) {
	switch name {
	case "description":
		cfg.Description = r.text(n, name)
	case "audience":
		cfg.Audience = usher.AudienceKey(r.text(n, name))
		if cfg.Audience != usher.AllAudiences && !regexp.MustCompile(audiencePattern).MatchString(n.Value) {
			r.reportf(n, "audience must be one key of lowercase letters, digits and dashes; leave it out for all audiences")
		}
	case "require":
		cfg.Require = usher.AudienceKey(r.text(n, name))
		if !regexp.MustCompile(audiencePattern).MatchString(n.Value) {
			r.reportf(n, "require must be the key of one audience of users")
		}
	case "channel":
		cfg.Channel = r.text(n, name)
	case "to":
		cfg.To = r.word(n, "preset", Names()...)
	case "url":
		cfg.URL = r.text(n, name)
	case "params":
		cfg.Params = r.texts(n, name)
	case "secret":
		cfg.Secrets = r.secrets(n)
	case "credentials":
		cfg.Credentials = r.text(n, name)
	case "headers":
		cfg.Headers = r.texts(n, name)
	case "body":
		cfg.Body = r.text(n, name)
	case "mode":
		cfg.Mode = preset.Mode(r.word(n, name, string(preset.Mirror), string(preset.Trigger)))
	case "from":
		cfg.FromMembers = r.word(n, "value of from", "now", "members") == "members"
	case "users":
		cfg.KnownOnly = r.word(n, "value of users", "all", "known") == "known"
	case "on_erasure":
		cfg.RemoveErased = r.word(n, "value of on_erasure", "ignore", "remove") == "remove"
	case "max_age":
		cfg.MaxAge = r.duration(n, name)
	case "rate":
		cfg.Rate = r.rate(n)
	case "batch":
		cfg.Batch = r.whole(n, name, 1, batchMax)
	case "concurrency":
		cfg.Concurrency = r.whole(n, name, 1, concurrencyMax)
	case "attempts":
		cfg.Attempts = r.whole(n, name, 0, math.MaxInt32)
	case "ack_wait":
		cfg.AckWait = r.duration(n, name)
	case "address":
		cfg.Address = r.address(n)
	case "map":
		cfg.Map = r.top(n, name)
	}
}

// top reads a field whose value is a mapping of named values.
func (r *reader) top(n *yaml.Node, name string) map[string]any {
	pairs := r.mapping(n, name, 0)
	if len(pairs) == 1 && pairs[0].key.Value == "formula" {
		r.reportf(n, "%s must name its fields, as in NAME: {formula: ...}", name)
	}
	if len(pairs) == 0 {
		return nil
	}
	return r.object(pairs, name, 0)
}

// texts reads a mapping of text and formulas.
func (r *reader) texts(n *yaml.Node, name string) map[string]any {
	values := r.top(n, name)
	for _, p := range new(reader).mapping(n, name, 0) {
		key := p.key.Value
		if _, ok := values[key].(preset.Formula); ok {
			continue
		}
		text, ok := mapping.Text(values[key])
		if !ok {
			r.reportf(p.value, "%s.%s must be text or {formula: ...}", name, audience.ClipWord(key))
			continue
		}
		values[key] = text
	}
	return values
}

func (r *reader) secrets(n *yaml.Node) []string {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
		if len(items) == 0 || len(items) > secretsMax {
			r.reportf(n, "secret must be one secret, or a list of two during a rotation")
		}
	}
	var secrets []string
	for _, item := range items {
		if secret := r.text(resolve(item), "secret"); secret != "" {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// address reads one field's path, or a list of them.
func (r *reader) address(n *yaml.Node) []string {
	if n.Kind != yaml.SequenceNode {
		return []string{r.text(n, "address")}
	}
	if len(n.Content) == 0 {
		r.reportf(n, "address is empty: name a field, or write address: %s", preset.NoAddress)
	}
	var fields []string
	for _, item := range n.Content {
		fields = append(fields, r.text(resolve(item), "address"))
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

func (r *reader) duration(n *yaml.Node, name string) time.Duration {
	text := n.Value
	if n.ShortTag() == "!!int" {
		text += "s"
	}
	ms, err := audience.ParseDuration(text)
	if err != nil || ms == 0 {
		r.reportf(n, "%s must be a duration longer than zero, such as 90s, 10m or 1d", name)
	}
	return time.Duration(ms) * time.Millisecond
}

// rate returns requests per second.
func (r *reader) rate(n *yaml.Node) float64 {
	if match := regexp.MustCompile(ratePattern).FindStringSubmatch(n.Value); match != nil {
		count, err := strconv.ParseFloat(match[1], 64)
		if rate := count / rateUnits()[match[2]]; err == nil && rate >= 1.0/3600 && rate <= 1e6 {
			return rate
		}
	}
	r.reportf(n, "rate must be requests per second, minute or hour, such as 100/s, 600/m or 50/h, from 1/h to 1000000/s")
	return 0
}

func rateUnits() map[string]float64 { return map[string]float64{"s": 1, "m": 60, "min": 60, "h": 3600} }
