// Package audience parses, validates and lints audience definitions, and keeps the source position of each
// part for diagnostics.
//
// [Parse] reads definitions, [CheckSet] validates a set of them, [Judge] lints them, and
// [Definition.Canonical] writes their canonical form. SPEC.md in the parent directory defines their
// semantics, and package rules evaluates them. An independent evaluator needs only this package.
//
// The package is pure: the same text gives the same definitions and diagnostics on every machine.
package audience
