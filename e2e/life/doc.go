// Package life measures what a visitor costs from their first event until their data is purged. It runs this build and
// another commit through 40 days of the aged shop, with default flags and a shifted clock, and compares them. Run it
// with `make life`; README.md explains the figures.
//
// Each build has two installations: the shop, and an empty one whose costs are subtracted. The four take turns day by
// day, so that a change in the machine's speed affects both builds alike.
//
// A node's timers do not follow the shifted clock. So both builds get the probes in testdata, through which the
// benchmark starts each periodic job and learns when it has ended. The jobs' own code is unchanged. The probes are
// attached by the text edits in build_test.go, which fail if their place has gone. A new periodic job of the
// product must be attached there too, or the benchmark leaves out its cost.
package life
