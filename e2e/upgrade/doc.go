// Package upgrade tests changes of the evaluation version, between the real program and a build whose sources
// are edited to evaluate differently.
package upgrade
