// Package deployment tests the Helm chart and the Compose file by running their containers'
// commands as processes on loopback. The tests need the build tag sdks, and helm.
package deployment
