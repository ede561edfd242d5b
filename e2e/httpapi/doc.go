// Package httpapi tests and measures the HTTP API of a real `usher serve`.
package httpapi
