package actors

import "time"

// Observer is told how long partitions take to change hands. It is called
// from any goroutine and must not wait.
type Observer interface {
	// TookOver says that a partition has caught up with its log, so long after
	// its life here began.
	TookOver(partition int, took time.Duration)
	// HandedOver says that a partition was saved and let go, so long after
	// that was asked for. Until stood before the end it was served.
	HandedOver(partition int, took, stood time.Duration)
}

// handedOver tells of a partition that is saved and let go.
func (a *partitionActor) handedOver() {
	now := time.Now()
	took := now.Sub(a.drainFrom)
	stood := time.Duration(0) // one that was not read yet was not served either
	if !a.stood.IsZero() {
		stood = now.Sub(a.stood)
	}
	a.node.lastHandOver.Store(&HandOver{Partition: a.number, At: now.UnixMilli(), Took: took.Milliseconds(), Stood: stood.Milliseconds()})
	a.node.log.Info("partition saved and released", "partition", a.number, "took", took.String(), "stood", stood.String())
	if o := a.node.config.Observer; o != nil {
		o.HandedOver(a.number, took, stood)
	}
}
