package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// MissingDetails holds the [Register.Details] that a key's snapshot lacks, as a [Comparison] has found them.
type MissingDetails struct {
	key    membership.UserKey
	packed []byte // a sequence and the details, for each entry
}

// addTo gives a record its details, unless it has had another transition since, and reports whether it did.
func (d MissingDetails) addTo(r *Register) bool {
	in := rules.NewSnapshotReader(d.packed)
	for r.Details == "" && in.More() {
		sequence, details := in.Uint(), in.Binary()
		if sequence == r.Sequence {
			r.Details = string(details)
			return true
		}
	}
	return false
}

// detailFiller adds the details of entries to snapshots from before evaluation 22. They come from the reconciliation
// that follows the upgrade, which reads TRANSITIONS once and in order. Otherwise the first page of each returning
// customer would read old files. It steps no user, and checkpoints ask for that reconciliation until it is done.
type detailFiller struct {
	m *Machine

	queue   []MissingDetails                      // in the order of the snapshots, so that their saves share files
	loading map[membership.UserKey]MissingDetails // of the users who are being loaded
}

func (df *detailFiller) enqueue(missing []MissingDetails) { df.queue = append(df.queue, missing...) }

func (df *detailFiller) working() bool { return len(df.queue)+len(df.loading) > 0 }

// pump loads as few users at a time as a sweep does.
func (df *detailFiller) pump() {
	for len(df.queue) > 0 && df.m.steady() && df.m.cache.hasSpareCapacity() {
		d := df.queue[0]
		switch e := df.m.cache.entry(d.key); {
		case e.erasure != nil, e.phase == rebuilding: // its records will be deleted, or read
		case e.starting():
			df.loading[d.key] = d
		case e.phase == passivating:
			return // it can be loaded in a moment
		default:
			df.fillActive(e, d)
		}
		df.queue[0] = MissingDetails{}
		df.queue = df.queue[1:]
	}
	if len(df.queue) == 0 {
		df.queue = nil
	}
}

func (df *detailFiller) fillActive(e *entry, d MissingDetails) {
	for i := range e.records {
		if d.addTo(&e.records[i].Register) {
			df.m.checkpoints.markDirty(e)
		}
	}
}

// onLoaded writes a snapshot back with its details. Its position is unchanged, so it replaces no later one (rule 5).
func (df *detailFiller) onLoaded(e *entry, s *Snapshot) {
	d, wanted := df.loading[e.key]
	if !wanted || e.erasure != nil {
		return
	}
	added := false
	for i := range s.Registers {
		added = d.addTo(&s.Registers[i]) || added
	}
	if added {
		df.m.cache.rewrite(e, s)
	}
}

// onActive follows a load or a rebuild.
func (df *detailFiller) onActive(e *entry) { delete(df.loading, e.key) }
