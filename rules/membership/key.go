package membership

// AudienceKey names an audience: lower-case letters, digits and dashes. It is
// also the audience's subject token.
type AudienceKey string

// UserKey identifies a user's state: the user id, or else the anonymous id, as sent (not percent-encoded).
type UserKey string
