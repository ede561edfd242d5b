package subject

// RequestProfile is the query for a user's attributes and memberships.
const RequestProfile = LookupPrefix + "profile"

const attributesPrefix = "usher.attributes."

// AttributesAll matches the attribute updates of all users.
const AttributesAll = attributesPrefix + ">"

// Attributes returns the subject of a user's public attribute updates, which are not stored.
func Attributes(t Token) string { return attributesPrefix + string(t) }
