// Package platforms follows the manual's commands as an operator does: with Docker and Compose, under systemd, and
// on Windows, for which Wine stands in. Run it with `make containers`, `make systemd` and `make windows`, as root on
// Debian.
//
// Each test runs in a box: a throwaway host with its own files, processes, mounts and cgroups, and without a route
// out. The machine's kernel settings are read-only in it. A box ends and removes what it made when its test does,
// even if the test is killed.
//
// base.sh installs the files that all boxes share, once, into the folder that PLATFORMS_LAB names. The default is
// bin/_platforms. Delete it to install them again.
//
// # Containers
//
// A box cannot pull images, so standins.sh makes the two base images. The engine, Compose, the Dockerfile's
// instructions and the Compose file are real.
//
//   - golang is BusyBox, with a `go` that hands out the binary which the test has built. So the Dockerfile's download
//     and compilation do not run. The final image has the usual contents, except for the Go modules' licenses.
//   - nats is the same server version, built from source, on BusyBox. It lacks Alpine, the entry point script and the
//     default configuration.
//
// The cluster has 12 partitions instead of 64. The profile observe is not run.
//
// To use the real images, name an engine on this machine, which needs no root:
//
//	make containers PLATFORMS_DOCKER=unix:///var/run/docker.sock
//
// The test then publishes the manual's ports on the machine's loopback, and names its containers, images and volumes
// usher-test-*. It removes them, and leaves the base images, the build cache and a few empty anonymous volumes. It
// never reads DOCKER_HOST.
package platforms
