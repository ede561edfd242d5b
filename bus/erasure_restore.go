package bus

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
)

// A restore keeps erasure lists in its marker stream while the installation is deleted. So a
// restore that is killed and repeated still applies them.

const (
	// keptErasures begins the subjects of the marker's messages. Each is a valid [Erasures].
	keptErasures = "usher.restore.erasures."
	// keptMax is how many entries one message has, at about 100 bytes each.
	keptMax = 500
)

// KeepOwnErasures keeps the installation's erasure list until End. Partitions is used if the
// installation's record is missing or damaged.
func (r *Restoration) KeepOwnErasures(ctx context.Context, partitions int) error {
	inst, err := r.conn.Installation(ctx)
	if Passes(err) {
		return err
	}
	var list *Erasures
	err = r.retry(ctx, "read the erasure list", func() (err error) {
		list, err = r.conn.exportErasures(ctx, cmp.Or(inst.Partitions, partitions))
		return err
	})
	if jsclient.IsCode(err, jsclient.CodeNoStream) {
		return nil
	}
	if err != nil {
		return err
	}
	return r.KeepErasures(ctx, list)
}

// KeepErasures keeps a list until End. Call it after Begin.
func (r *Restoration) KeepErasures(ctx context.Context, list *Erasures) error {
	part := *list
	for part.Erased = range slices.Chunk(list.Erased, keptMax) {
		data, err := json.Marshal(part)
		if err == nil {
			digest := sha256.Sum256(data)
			err = r.conn.storeWithRetry(ctx, &nats.Msg{Subject: keptErasures + hex.EncodeToString(digest[:]), Data: data})
		}
		if err != nil {
			return fmt.Errorf("keep the erasure list: %w", err)
		}
	}
	return nil
}

// ApplyErasures imports every list that was kept since Begin, or by an earlier restore that
// did not end. It returns how many entries they have, and how many users it erased.
func (r *Restoration) ApplyErasures(ctx context.Context) (listed, erased int, err error) {
	var lists []*Erasures
	hashes := make(map[string]bool)
	err = r.conn.Copy(ctx, restoreMarker, func(m Stored) error {
		part := new(Erasures)
		if err := json.Unmarshal(m.Data, part); err != nil {
			return err
		}
		for _, x := range part.Erased {
			hashes[x.Hash] = true
		}
		i := slices.IndexFunc(lists, func(l *Erasures) bool {
			return l.Partitions == part.Partitions && slices.EqualFunc(l.Secrets, part.Secrets, bytes.Equal)
		})
		if i < 0 {
			lists = append(lists, part)
		} else {
			lists[i].Erased = append(lists[i].Erased, part.Erased...)
		}
		return nil
	})
	for i := 0; err == nil && i < len(lists); i++ {
		err = r.retry(ctx, "apply the erasure list", func() error { // a restored stream may have no leader yet
			n, err := r.conn.importErasures(ctx, lists[i], true)
			erased += n
			return err
		})
	}
	if err != nil {
		return 0, erased, fmt.Errorf("apply the erasure list: %w", err)
	}
	return len(hashes), erased, nil
}
