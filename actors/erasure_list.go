package actors

import "github.com/usher-audiences/usher/actors/partition"

// onErasureList executes the effects on the erasure list, and reports whether e is one. A machine emits them
// only if the bus is a [partition.ErasureBus].
func (a *partitionActor) onErasureList(e partition.Effect) bool {
	bus, _ := a.node.config.Bus.(partition.ErasureBus)
	switch e := e.(type) {
	case partition.ReadErasures:
		bus.ReadErasures(a.number, func(in partition.ErasuresRead) { a.post(in) })
	case partition.StoreTombstones:
		bus.StoreTombstones(a.number, e, func(in partition.TombstonesStored) { a.post(in) })
	case partition.DeleteDropped:
		bus.DeleteDropped(a.number, e, func(in partition.DroppedDeleted) { a.post(in) })
	case partition.Dropped:
		switch e.Kind {
		case partition.EventMessage:
			a.gauge.erasedEvents.Add(1)
		case partition.TraitsMessage:
			a.gauge.erasedTraits.Add(1)
		default: // a transfer, which no producer sent
		}
	default:
		return false
	}
	return true
}
