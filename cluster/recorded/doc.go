// Package recorded evaluates draft definitions against an installation's logs, snapshots and transitions:
// impact previews, backtests and cost estimates. It also lists identity merges. It only reads.
package recorded
