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
package platforms
