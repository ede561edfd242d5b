package bus

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
)

const (
	identityKey   = "id"
	identityBytes = 6
)

// Identity returns the installation's id, and its name if it has one. The first call stores it.
// A move keeps the id, and [Restoration.AssignIdentity] says what a restore does.
func (c *Conn) Identity(ctx context.Context) (id, name string, err error) {
	records := c.Records(settingsKind)
	named, err := records.Get(ctx, nameKey)
	if err != nil {
		return "", "", err
	}
	name = string(named.Data)
	for {
		stored, err := records.Get(ctx, identityKey)
		if err != nil || len(stored.Data) > 0 {
			return string(stored.Data), name, err
		}
		if id, err = c.firstID(ctx, name); err != nil {
			return "", "", err
		}
		if _, err := records.Swap(ctx, identityKey, []byte(id), stored.Revision); !errors.Is(err, ErrRecordChanged) {
			return id, name, err
		}
	}
}

// firstID derives the id from the first revision of the definitions, which never changes. So a backup from
// before the id was stored gives the same one.
func (c *Conn) firstID(ctx context.Context, name string) (string, error) {
	first, err := c.Definitions().get(ctx, revisionKey+"1")
	if err != nil || first == nil {
		return idFrom(rand.Text()), err
	}
	return idFrom(fmt.Sprint(first.Time.UnixNano(), " ", name)), nil
}

func idFrom(seed string) string {
	sum := sha256.Sum256([]byte(seed))
	return hex.EncodeToString(sum[:identityBytes])
}

// replacedIDKey is the key of the replaced installation's id in the metadata of a restore's marker. It is there so
// that a restore which is killed and repeated still finds it.
const replacedIDKey = "usher_replaced_id"

// replacedID returns the id of the installation that a restore is about to replace, or "" if there is none to read.
func (r *Restoration) replacedID(ctx context.Context) (string, error) {
	marker, err := r.marker(ctx)
	if err != nil {
		return "", err
	}
	if marker != nil { // the streams are those of an unfinished restore
		return marker.Metadata[replacedIDKey], nil
	}
	id, _, err := r.conn.Identity(ctx)
	switch {
	case err == nil:
		return id, nil
	case errors.Is(err, ErrNotInstalled) || !Passes(err): // damage is a reason to restore
		return "", nil
	default:
		return "", fmt.Errorf("read the installation's id: %w", err)
	}
}

// AssignIdentity gives a restored installation the id of the one that it has replaced since Begin, or else a new id.
// The backup's own may still be in use, and would admit this installation's forwarders to that one's consumers.
func (r *Restoration) AssignIdentity(ctx context.Context) error {
	marker, err := r.marker(ctx)
	if err != nil {
		return err
	}
	id := idFrom(rand.Text())
	if marker != nil {
		id = cmp.Or(marker.Metadata[replacedIDKey], id)
	}
	if err := r.conn.Records(settingsKind).Put(ctx, identityKey, []byte(id)); err != nil {
		return fmt.Errorf("store the installation's id: %w", err)
	}
	return nil
}

// SetName replaces the name that a backup has brought. Unlike [Conn.Rename], it keeps the id.
func (r *Restoration) SetName(ctx context.Context, name string) error {
	return r.conn.Records(settingsKind).Put(ctx, nameKey, []byte(name))
}

// Rename replaces the installation's name. Under another name it is a copy, and gets an id of its own.
func (c *Conn) Rename(ctx context.Context, name string) error {
	records := c.Records(settingsKind)
	before, err := records.Get(ctx, nameKey)
	if err != nil || string(before.Data) == name {
		return err
	}
	if err := records.Put(ctx, identityKey, []byte(idFrom(rand.Text()))); err != nil {
		return err
	}
	return records.Put(ctx, nameKey, []byte(name))
}
