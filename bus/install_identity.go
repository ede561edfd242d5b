package bus

import (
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

// Identity returns the installation's id, and its name if it has one. A move and a restore keep the id, unless
// [Conn.Rename] follows. The first call stores it.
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
