package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// ResourcesMax bounds the resources of one kind.
	ResourcesMax = 1000
	// SpecMax bounds the bytes of a resource's canonical form, and of its source text.
	SpecMax = 64 << 10
	// NamePattern is the pattern of a resource's name.
	NamePattern = `^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`
)

// Kind is a kind of stored resource: named documents that are written in the same files
// as audiences and applied with them.
type Kind struct {
	// Name is the key that introduces a document, as in "destination: reminder".
	Name string
	// Admin says that changing a resource over HTTP needs the admin scope instead of edit, unless it has a channel.
	Admin bool
	// RecreationRisk, if set, says what harm a resource can do when it replaces a deleted one, whose state it lacks.
	RecreationRisk string
	// Reloads, if set, reports whether an edit makes a resource reload its data, and ReloadEffect says what
	// follows from that, and whether it concerns all data. See [Resource.Reloaded].
	Reloads      func(before, after []byte) bool
	ReloadEffect func(before, after []byte) (effect string, whole bool)
	// EditWarning, if set, says which part of a change has no effect, or returns the empty string.
	EditWarning func(Edit) string
	// Delivery is set for destinations. It reads a stored document and its channel's, if any, and returns nil if they
	// are invalid.
	Delivery func(document, channel []byte) *schedule.Delivery
	// Supplied, if set, returns the names of the traits that the stored resources have set, by scope.
	Supplied func(context.Context, *bus.Conn) (map[string][]string, error)
	// AwaitWidened, if set, returns when a stored resource that read one audience reads all of them. See [Reach].
	AwaitWidened func(context.Context, *bus.Conn, *Resource) error
	// Limit, if set, refuses a document, given as JSON, before Parse compiles it. A stored document may be older than
	// the limit, so Parse must take it, with a warning. Limit spares what src keeps of stored, which may be nil.
	Limit func(src, stored []byte) error
	// Parse validates one whole document, given as JSON, without I/O. The lines of an
	// [audience.Diagnostics] error, and of warnings, refer to src; the service translates
	// them to the user's file. Parse must refuse literal secrets: documents are stored,
	// backed up and served as they are.
	Parse func(file string, src []byte) (Spec, error)
}

// Spec is a valid document.
type Spec struct {
	// JSON is the canonical form: a JSON object that Parse reads, and that is equal for
	// documents with the same meaning.
	JSON []byte
	// Audiences must exist when the resource is stored, and cannot be deleted while it is.
	Audiences []membership.AudienceKey
	// Needs are other definitions for which the same holds, but whose transitions the resource does not read.
	Needs    []membership.AudienceKey
	Warnings audience.Diagnostics
	// Refutes lists the premises of findings that are false while the resource exists.
	Refutes []audience.Premise
	// Supplies is nil unless the resource sets traits.
	Supplies *Supply
	// Loads is nil unless the resource loads a model. Needs then has that model.
	Loads *ModelLoad
	// Excludes is the audience to which a channel never sends, if any.
	Excludes membership.AudienceKey
	// Fit, if set, compares the document with the definitions that it reads, as far as they are given.
	Fit func(Definitions) Fit
	// Channel, if set, names the channel that the resource sends through. Suits checks the resource against that
	// channel's JSON, which is nil if there is none.
	Channel string
	Suits   func(channel []byte) error
	// Campaign is set with Channel. It lacks the place and the channel's hours.
	Campaign *schedule.Campaign
	// Hours are a channel's send_during, or nil.
	Hours *audience.TimeOfDay
	// Listed is what each revision lists of a channel.
	Listed *rules.Channel
	// Feature, if set, names what needs the current NATS configuration files.
	Feature string
	// CheckLevel is set if the document has a word that older releases lack. It refuses a level without that word.
	CheckLevel func(level.Level) error
	// OnFinalize, if set, says how finalizing an installation at a level changes what the resource does, such as
	// "will send forms". The text is empty if nothing changes from that level.
	OnFinalize func(from level.Level) string
}

// Kinds are the kinds of resource that a program knows.
type Kinds []Kind

// Find returns a kind by its name. The error has [CodeNotFound].
func (ks Kinds) Find(name string) (*Kind, error) {
	i := slices.IndexFunc(ks, func(k Kind) bool { return k.Name == name })
	if i < 0 {
		return nil, Refusef(CodeNotFound, "no such kind of resource: %q", audience.ClipWord(name))
	}
	return &ks[i], nil
}

func (ks Kinds) names() []string {
	names := make([]string, len(ks))
	for i := range ks {
		names[i] = ks[i].Name
	}
	return names
}

// Document is a valid resource as it was read from a file.
type Document struct {
	Kind, Name string
	Place      audience.Place
	Spec       Spec
	Text       string // as written; empty for an item of a list
}

func validName(name string) bool { return regexp.MustCompile(NamePattern).MatchString(name) }

// mistakeIn reports a mistake of a whole resource.
func mistakeIn(r *audience.Resource, message string) audience.Diagnostics {
	return audience.Diagnostics{{Place: r.Place, Message: fmt.Sprintf("%s %q: %s", r.Kind, audience.ClipWord(r.Name), message)}}
}

// validate returns the document, or everything that is wrong with it. The caller has applied [Kind.Limit].
func (k *Kind) validate(r *audience.Resource) (*Document, audience.Diagnostics) {
	wrong := func(message string) audience.Diagnostics { return mistakeIn(r, message) }
	if !validName(r.Name) {
		return nil, wrong("a name has 1 to 64 letters, digits, dashes and underscores, and starts with a letter or digit")
	}
	if err := checkSize(r.JSON); err != nil {
		return nil, wrong(err.Error())
	}
	spec, err := k.Parse(r.File, r.JSON)
	var found audience.Diagnostics
	switch {
	case errors.As(err, &found):
		return nil, relocate(found, r)
	case err != nil:
		return nil, wrong(err.Error())
	case len(spec.JSON) > SpecMax:
		return nil, wrong(fmt.Sprintf("it has %d bytes: the limit is %d", len(spec.JSON), SpecMax))
	}
	if spec.JSON, err = json.Marshal(json.RawMessage(spec.JSON)); err != nil { // as storing it will
		return nil, wrong(err.Error())
	}
	spec.Warnings = relocate(spec.Warnings, r)
	return &Document{Kind: k.Name, Name: r.Name, Place: r.Place, Spec: spec}, nil
}

// relocate moves diagnostics from the resource's JSON to the user's file. An excerpt that
// the kind has set stays, so that it can hide a line with a secret.
func relocate(found audience.Diagnostics, r *audience.Resource) audience.Diagnostics {
	for i := range found {
		found[i].Place = r.PlaceOf(found[i].Line)
	}
	return found
}
