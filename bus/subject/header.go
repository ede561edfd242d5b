package subject

// Headers of stored messages.
const (
	// HeaderPosition is a transition's position, as <at>-<seq>-<order>: at in
	// Unix milliseconds, the sequence of the log message that caused it or 0
	// for a deadline, and the order within that evaluation.
	HeaderPosition = "Usher-Position"
	// HeaderReason is the code of the reason for which a message was rejected.
	HeaderReason = "Usher-Reason"
	// HeaderDetail explains a rejection in human-readable form.
	HeaderDetail = "Usher-Detail"
	// HeaderTraceParent and HeaderTraceState are the W3C Trace Context headers of traced events and
	// transitions.
	HeaderTraceParent = "traceparent"
	HeaderTraceState  = "tracestate"
)
