package usher

import (
	"encoding/json"
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// WithPlaceholderIDs replaces the ids that the client treats as missing. The default list has "undefined",
// "null", "anonymous", blanks, the zero UUID and a few similar values. Pass the installation's list if it was
// changed; `usher placeholders` prints it. Without arguments, every id is sent unchanged. An invalid list
// makes [Connect] and [FromConn] fail.
func WithPlaceholderIDs(ids ...string) Option {
	return func(s *settings) { s.placeholders, s.placeholdersErr = membership.NewPlaceholders(ids...) }
}

// ignoredIDs are the placeholder ids of an event. They stay in the message under other
// names, where `usher doctor` finds them.
type ignoredIDs struct {
	UserID      string `json:"ignoredUserId,omitempty"`
	AnonymousID string `json:"ignoredAnonymousId,omitempty"`
	PreviousID  string `json:"ignoredPreviousId,omitempty"`
}

// encode encodes an event with its placeholder ids treated as missing.
func (c *Client) encode(e Event) (UserKey, []byte, error) {
	var ignored ignoredIDs
	ignore := func(id, to *string) {
		if c.placeholders.Has(*id) {
			*id, *to = "", *id
		}
	}
	ignore(&e.UserID, &ignored.UserID)
	ignore(&e.AnonymousID, &ignored.AnonymousID)
	ignore(&e.PreviousID, &ignored.PreviousID)
	key, data, err := e.encode()
	if ignored == (ignoredIDs{}) {
		return key, data, err
	}
	members, _ := json.Marshal(ignored) // cannot fail: strings
	if err != nil {
		return "", nil, fmt.Errorf("%w; placeholder ids count as missing: %s", err, members)
	}
	return key, append(append(data[:len(data)-1], ','), members[1:]...), nil
}
