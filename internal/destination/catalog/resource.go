package catalog

import (
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// Resource returns the kind of stored resource that destinations are. Changing one without a channel
// needs the admin scope, because it sends personal data out of the installation.
func Resource() control.Kind {
	kind := control.Kind{Name: Kind, Admin: true, Limit: checkLimits, AwaitWidened: awaitWidened, EditWarning: editWarning, Delivery: deliveryOf}
	kind.Parse = func(file string, src []byte) (control.Spec, error) {
		cfg, err := Parse(file, src)
		if err != nil {
			return control.Spec{}, err
		}
		spec := control.Spec{JSON: Marshal(cfg), Channel: cfg.Channel, OnFinalize: onFinalize(&cfg)}
		if cfg.To == preset.Workers {
			spec.Feature = "a worker group"
		}
		spec.Campaign = campaignOf(&cfg, src)
		cfg = alone(cfg)
		spec.Suits = func(channel []byte) error {
			_, err := OnChannel(cfg, channel)
			return err
		}
		if cfg.Audience != usher.AllAudiences {
			spec.Audiences = append(spec.Audiences, cfg.Audience)
		}
		spec.Needs = needs(&cfg)
		if callsSum(&cfg) {
			spec.CheckLevel = celfunc.CheckSumLevel
		}
		spec.Warnings = warnings(&cfg, spec.JSON, audience.Place{File: file})
		spec.Warnings = append(spec.Warnings, limitWarnings(Kind, cfg.Name, file, src)...)
		spec.Fit = func(definitions control.Definitions) control.Fit { return fit(&cfg, definitions) }
		return spec, nil
	}
	return kind
}

// onFinalize returns [control.Spec.OnFinalize] for a destination or a channel.
func onFinalize(cfg *preset.Config) func(level.Level) string {
	if !WantsForm(cfg) {
		return nil
	}
	return func(from level.Level) string {
		if from.SendsForms() {
			return ""
		}
		return "will send forms instead of JSON"
	}
}

// LateFromMembers explains `from: members` on a destination that began without it.
const LateFromMembers = "`from: members` applies only to a new destination: give it another name, or delete it and apply it again"

// editWarning warns of an edit that adds `from: members` to a destination which continues where it is.
func editWarning(edit control.Edit) string {
	loads := func(r *control.Resource) bool {
		cfg, err := Parse(r.Name, r.Spec)
		return err == nil && cfg.FromMembers
	}
	if edit.KeepsPosition() && loads(edit.After) && !loads(edit.Before) {
		return "existing members are not sent, because " + LateFromMembers
	}
	return ""
}

// needs returns the required audience, and the attributes that the formulas name.
func needs(cfg *preset.Config) (keys []usher.AudienceKey) {
	if cfg.Require != "" {
		keys = append(keys, cfg.Require)
	}
	encoder, _ := Encoder(*cfg) // Parse has reported any error
	for _, formula := range encoder.Formulas() {
		for _, read := range formula.Attributes {
			if cfg.Channel == "" || read.Name != preset.AddressAttribute {
				keys = append(keys, audience.AttributeKey(read.Name))
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func callsSum(cfg *preset.Config) bool {
	encoder, _ := Encoder(*cfg) // Parse has reported any error
	return slices.ContainsFunc(encoder.Formulas(), func(f mapping.Formula) bool { return f.CallsSum })
}

// warnings returns likely mistakes.
func warnings(cfg *preset.Config, canonical []byte, at audience.Place) audience.Diagnostics {
	var found audience.Diagnostics
	warn := func(message, remedy string) {
		found = append(found, audience.Diagnostic{Place: at, Message: "destination " + cfg.Name + ": " + message, Remedy: remedy})
	}
	if cfg.To == "fcm" && cfg.Mode == preset.Mirror {
		warn("a mirror also sends a push message when a user exits", "add mode: trigger")
	}
	if field := sameOnExit(cfg); field != "" {
		warn("a mirror also sends exits, and "+field+" makes them look like entries",
			"add mode: trigger to send only entries, or tell them apart with a formula that reads entered")
	}
	identified := regexp.MustCompile(`"(external_id|user_alias|braze_id|email|phone|phone_number|profile)":`).Match(canonical)
	if (cfg.To == "braze" || cfg.To == "klaviyo") && !cfg.KnownOnly && !identified {
		warn("the transitions of anonymous users will become dead letters", "add users: known, or map an identifier")
	}
	if hasFormHeader(cfg) && len(cfg.Map) == 0 {
		warn("it has a form's Content-Type, but sends JSON", "if the receiver takes a form, list its fields in map")
		found[len(found)-1].Lenient = true
	}
	return found
}

// sameOnExit returns the field that replaces a preset's sign of an exit, if no formula of the mirror supplies another.
func sameOnExit(cfg *preset.Config) string {
	encoder, _ := Encoder(*cfg) // Parse has reported any error
	if cfg.Mode != preset.Mirror || slices.ContainsFunc(encoder.Formulas(), func(f mapping.Formula) bool { return f.ReadsType }) {
		return ""
	}
	var name string
	switch {
	case cfg.To == "klaviyo":
		name = "metric"
	case cfg.To == "braze" && cfg.Body == "event":
		name = "name"
	case cfg.To == "segment" && cfg.Body != "identify", cfg.Body == "segment":
		name = "event"
	case cfg.To == "http" && len(cfg.Map) > 0:
		return "map"
	}
	if cfg.Map[name] == nil {
		return ""
	}
	return "map." + name
}

// YAML writes a destination's canonical JSON as a person would.
func YAML(canonical []byte) ([]byte, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(escapeForYAML(canonical), &document); err != nil {
		return nil, err
	}
	var restyle func(*yaml.Node)
	restyle = func(n *yaml.Node) {
		n.Style = 0
		if n.Kind == yaml.MappingNode && len(n.Content) == 2 && n.Content[0].Value == "formula" {
			n.Style = yaml.FlowStyle
		}
		for _, child := range n.Content {
			restyle(child)
		}
	}
	restyle(&document)
	return yaml.Dump(&document, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
}
