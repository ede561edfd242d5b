package console

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	traitSampleMax = 5000    // users
	traitScanMax   = 100_000 // snapshots, with those of entities
	traitNamesMax  = 200
)

var errSampled = errors.New("the sample is complete")

// storedTraits serves GET /console/traits. It returns the names of the traits in a sample of stored users, the
// most frequent first. Unlike the catalog, it knows traits that are older than the log.
func (con *Console) storedTraits(r *http.Request) (any, error) {
	ctx, conn := r.Context(), con.node.Conn()
	manifest, _, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	_, ends, err := conn.CountSnapshots(ctx)
	if err != nil {
		return nil, err
	}
	scopes, counts := manifest.Scopes(), make(map[string]int)
	var visited, users int
	err = conn.EachSnapshot(ctx, ends, func(key membership.UserKey, data []byte) error {
		visited++
		if users == traitSampleMax || visited > traitScanMax {
			return errSampled
		}
		if scopes.Of(key) != "" {
			return nil
		}
		users++
		state, _ := partition.DecodeSnapshotState(data) // an unusable snapshot has no traits
		if traits, unusable := session.DecodeTraits(state); unusable == nil {
			for name := range traits {
				counts[name]++
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSampled) {
		return nil, err
	}
	names := slices.AppendSeq([]string{}, maps.Keys(counts)) // not null in JSON
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) })
	return map[string][]string{"traits": names[:min(len(names), traitNamesMax)]}, nil
}
