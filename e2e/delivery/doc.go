// Package delivery tests destinations and webhooks against real nodes and HTTP
// receivers, and holds their benchmarks.
package delivery
