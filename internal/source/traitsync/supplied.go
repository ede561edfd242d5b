package traitsync

import (
	"context"

	"github.com/usher-audiences/usher/bus"
)

// supplied returns the names of the traits that the stored syncs read in their last runs, by entity. Users have "".
func supplied(ctx context.Context, conn *bus.Conn) (map[string][]string, error) {
	ids, err := conn.SyncStates(ctx)
	if err != nil {
		return nil, err
	}
	names := make(map[string][]string)
	for _, id := range ids {
		store := pageStore{state: conn.SyncState(id)}
		h, _, err := store.readHead(ctx)
		if err != nil {
			return nil, err
		}
		names[h.Shape.Entity] = append(names[h.Shape.Entity], h.Shape.Names...)
	}
	return names, nil
}
