// Package sdks runs unmodified third-party event SDKs against a gateway that fails in every way that they
// handle. `make event-sdks` installs them and runs it.
package sdks
