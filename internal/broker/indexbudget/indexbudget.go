// Package indexbudget lets nodes and `usher doctor` calculate alike how many indexes of TRANSITIONS stay in memory.
package indexbudget

import "cmp"

// PerTransition is the most live heap, in bytes, that a server's indexes take for one stored transition.
const PerTransition = 145

// ReportedFrom is the highest level of the first release whose nodes report their budget.
const ReportedFrom = 24

// Lesser returns the lesser of two nodes' budgets. A negative one keeps no index, and 0 is unset.
func Lesser(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
