// Package backtest runs definitions over recorded events, from a file or from the logs of
// a live installation, without changing anything.
//
// [Simulation] and [Live] compute transitions. [Trial], [CheckRecent] and [CheckBackfill]
// find likely mistakes in definitions. [Explain] explains one user's membership.
package backtest
