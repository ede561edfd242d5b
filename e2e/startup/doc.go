// Package startup tests that a starting node inherits the installation's settings, and that a refused one
// changes nothing.
package startup
