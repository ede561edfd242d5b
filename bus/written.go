package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// Written is a definition's source text, with its comments and layout. It does not affect evaluation.
type Written struct {
	Text string    `json:"text"`
	By   string    `json:"by,omitempty"` // the author's account; empty without authentication
	At   time.Time `json:"at"`
}

// writtenKey is the prefix of source texts. Each is stored under its definition's digest, so changing only a
// comment needs no new version.
const writtenKey = "text."

// Keep stores a definition's source text, replacing that of an equivalent definition.
func (d *Definitions) Keep(ctx context.Context, def *audience.Definition, w Written) error {
	data, err := json.Marshal(w)
	if err != nil {
		return fmt.Errorf("the text of %s: %w", def.Audience, err)
	}
	return d.overwrite(ctx, writtenKey+def.Digest(), data)
}

// Written returns a definition's source text, or false if none is stored.
func (d *Definitions) Written(ctx context.Context, def *audience.Definition) (w Written, kept bool, err error) {
	if w, kept, err = d.written(ctx, def.Digest()); err != nil {
		err = fmt.Errorf("the text of %s: %w", def.Audience, err)
	}
	return w, kept, err
}

func (d *Definitions) written(ctx context.Context, digest string) (w Written, kept bool, err error) {
	m, err := d.get(ctx, writtenKey+digest)
	if err != nil || m == nil {
		return w, false, err
	}
	err = json.Unmarshal(m.Data, &w)
	return w, err == nil, err
}
