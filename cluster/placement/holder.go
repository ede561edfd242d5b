package placement

// Holder runs a node's partitions. Its methods are called one at a time. They must not block or call back
// into their caller.
type Holder interface {
	// Take starts a partition that this node now owns.
	Take(partition int)
	// HandOver drains and saves a partition, and then calls released once, from any goroutine. Only another
	// Take starts the partition again.
	HandOver(partition int, released func())
	// Drop stops a partition without saving, because another node owns it. It may be called during the
	// partition's handover.
	Drop(partition int)
	// Fenced stops all partitions without saving, because the membership is lost. No call follows. The
	// process may rejoin with a new membership.
	Fenced(cause error)
}
