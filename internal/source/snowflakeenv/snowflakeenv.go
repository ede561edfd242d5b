// Package snowflakeenv keeps Snowflake's driver from creating a credential cache in the home
// directory, with an environment variable that is set only while the program is initialized.
//
// The driver creates its credential cache while it is initialized, so this package must be
// initialized first. Go initializes the first package, by import path, whose imports are
// ready. This one is ready once os is, and sorts before net/http, which needs os and which
// the driver needs. It must not import anything else.
package snowflakeenv

import "os"

const variable = "SF_TEMPORARY_CREDENTIAL_CACHE_DIR"

var original, wasSet = os.LookupEnv(variable)

// Only Linux has this cache. The directory exists there, and nobody can write to it.
var _ = os.Setenv(variable, "/proc/self") // it fails only for an invalid name or value

// Restore undoes the change, once the driver is initialized.
func Restore() error {
	if wasSet {
		return os.Setenv(variable, original)
	}
	return os.Unsetenv(variable)
}
