package auth

import "errors"

var (
	// ErrInvalid is returned when a secret is unknown, revoked or expired.
	ErrInvalid = errors.New("invalid, expired or revoked credential")
	// ErrPassword is returned for a sign-in with an unknown name or a wrong password.
	ErrPassword = errors.New("no account has this name and password")
	// ErrAttempts is returned when a name has had too many sign-in attempts.
	ErrAttempts = errors.New("too many sign-in attempts for this name: wait a few seconds")
	// ErrNotFound is returned when no token has the given name.
	ErrNotFound = errors.New("no such token")
	// ErrName is returned when a new token's name is malformed.
	ErrName = errors.New("a token name has 1 to 64 letters, digits, dots, dashes and underscores, and starts with a letter or digit")
	// ErrScope is returned for an unknown scope.
	ErrScope = errors.New("the scope must be lookup, read, edit or admin")
	// ErrRole is returned for an unknown role.
	ErrRole = errors.New("the role must be reader, editor or admin")
	// ErrNameTaken is returned when a new token's name is in use.
	ErrNameTaken = errors.New("a token with this name already exists")
	// ErrLimit is returned when the installation has the maximum number of tokens.
	ErrLimit = errors.New("token limit reached")
)
