package actors

import "time"

// Observer receives the durations of partition takeovers and handovers. Its methods are called from any
// goroutine and must not block.
type Observer interface {
	// TookOver reports that a partition has caught up with its log, and how long that took since its actor
	// started.
	TookOver(partition int, took time.Duration)
	// HandedOver reports that a partition was saved and released. took is the time since the request, and
	// paused the final part of it in which the partition read no messages.
	HandedOver(partition int, took, stood time.Duration)
}

// handedOver records and reports a completed handover.
func (a *partitionActor) handedOver() {
	now := time.Now()
	took := now.Sub(a.drainFrom)
	stood := time.Duration(0) // stays 0 if reading had never started
	if !a.stood.IsZero() {
		stood = now.Sub(a.stood)
	}
	a.node.lastHandOver.Store(&HandOver{Partition: a.number, At: now.UnixMilli(), Took: took.Milliseconds(), Stood: stood.Milliseconds()})
	a.node.log.Info("partition saved and released", "partition", a.number, "took", took.String(), "stood", stood.String())
	if o := a.node.config.Observer; o != nil {
		o.HandedOver(a.number, took, stood)
	}
}
