// Package deployment tests the Helm chart, the Compose file and the folders of `usher cluster init` by running
// their commands as processes on loopback. The tests need the build tag sdks, and what `make deployment`
// installs. `make kubernetes` also installs the chart on a real API server, and `make growth` follows
// docs/scale.md under traffic.
package deployment
