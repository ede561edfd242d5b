// Package recorded evaluates draft definitions against an installation's logs, snapshots and transitions:
// impact previews, backtests and cost estimates. It also lists identity merges. It only reads.
//
// This package is part of Usher's engine. Applications should use the SDK, [github.com/usher-audiences/usher].
package recorded
