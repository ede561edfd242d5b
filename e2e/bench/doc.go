// Package bench holds the end-to-end benchmarks of docs/reference/benchmarks.md that `usher bench`
// does not cover. They share its audiences and events, in internal/ops/workload.
package bench
