// Package visibility defines the record that tells gateways what browsers may see.
//
// Gateways cannot read definitions, so the record is stored beside the write keys. An
// audience is added to it before the revision that hides it is stored, and removed after
// the revision that shows it. A record that was read after a transition therefore covers
// that transition, even while no node runs.
package visibility

import (
	"maps"

	"github.com/usher-audiences/usher/rules/membership"
)

// Key names the record in the bucket of the write keys.
const Key = "settings.visibility"

// Record lists hidden audiences and public attributes. An installation that has never had
// either stores none, which is the same as the zero value.
type Record struct {
	// Hidden maps an audience to the latest revision that hides it or is about to. A deleted
	// audience stays, because its transitions do.
	Hidden map[membership.AudienceKey]uint64 `json:"hidden,omitempty"`
	// Epoch changes whenever the set of hidden audiences does.
	Epoch uint64 `json:"epoch,omitempty"`
	// Attributes maps each public attribute to its version. It is nil until there was one.
	Attributes map[string]uint64 `json:"attributes,omitzero"`
}

// Hides reports whether browsers must not learn of an audience.
func (r *Record) Hides(audience membership.AudienceKey) bool {
	_, hidden := r.Hidden[audience]
	return hidden
}

// Equal reports whether two records have the same content.
func (r *Record) Equal(other *Record) bool {
	return r.Epoch == other.Epoch && maps.Equal(r.Hidden, other.Hidden) && maps.Equal(r.Attributes, other.Attributes)
}
