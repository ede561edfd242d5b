// Package testterminal opens pseudo-terminals on Linux.
package testterminal
