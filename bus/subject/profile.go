package subject

// RequestProfile is the query for a user's attributes and memberships.
const RequestProfile = LookupPrefix + "profile"

// RequestPublicProfile is the query for the part of a profile that a browser may see.
const RequestPublicProfile = PublicPrefix + "profile"

// RequestPublicFlags is the query for a public profile with the names of all public
// audiences and attributes.
const RequestPublicFlags = PublicPrefix + "flags"

const attributesPrefix = "usher.attributes."

// AttributesAll matches the attribute updates of all users.
const AttributesAll = attributesPrefix + ">"

// Attributes returns the subject of a user's public attribute updates, which are not stored.
func Attributes(t Token) string { return attributesPrefix + string(t) }
