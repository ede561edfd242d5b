package audience

import (
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The kinds of [Definition]. Each is also the first key of its document.
const (
	KindAudience  = "audience"
	KindAttribute = "attribute"
	KindEntity    = "entity"
	KindCap       = "cap"
	KindConsent   = "consent"
	KindModel     = "model"
)

// DefinitionKinds returns the kinds of [Definition].
func DefinitionKinds() []string {
	return []string{KindAudience, KindAttribute, KindEntity, KindCap, KindConsent, KindModel}
}

// JoinKey returns the key under which a definition is stored, listed and deleted: an audience's own key,
// which has no colon, and otherwise "KIND:NAME".
func JoinKey(kind, name string) membership.AudienceKey {
	if kind == KindAudience {
		return membership.AudienceKey(name)
	}
	return membership.AudienceKey(kind + ":" + name)
}

// SplitKey is the inverse of [JoinKey].
func SplitKey(key membership.AudienceKey) (kind, name string) {
	kind, name, prefixed := strings.Cut(string(key), ":")
	if prefixed && name != "" && (kind == KindAttribute || declares(kind)) {
		return kind, name
	}
	return KindAudience, string(key)
}

// Kind returns one of [DefinitionKinds].
func (d *Definition) Kind() string {
	kind, _ := SplitKey(d.Audience)
	return kind
}

// IsAudience reports whether d defines an audience.
func (d *Definition) IsAudience() bool { return d.Kind() == KindAudience }

// IsDeclaration reports whether d declares an entity, a cap, a consent or a model. Its When is then nil.
func (d *Definition) IsDeclaration() bool { return declares(d.Kind()) }

func declares(kind string) bool {
	return kind == KindEntity || kind == KindCap || kind == KindConsent || kind == KindModel
}
