// Package snowflakeenv sets the environment variables that keep Snowflake's driver from
// probing cloud metadata addresses, loading a native library and using ambient credentials.
//
// The driver creates its credential cache while it is initialized, so this package must be
// initialized first. Go initializes the first package, by import path, whose imports are
// ready. This one is ready once os is, and sorts before net/http, which needs os and which
// the driver needs. It must not import anything else.
package snowflakeenv

import "os"

var errConfigure = configure()

// Err reports a failure to set the variables. The driver must not be used after one.
func Err() error { return errConfigure }

func configure() error {
	for _, variable := range [][2]string{
		{"SNOWFLAKE_DISABLE_PLATFORM_DETECTION", "true"},
		{"SF_DISABLE_MINICORE", "true"},
		// Only Linux has this cache. The directory exists there, and nobody can write to it.
		{"SF_TEMPORARY_CREDENTIAL_CACHE_DIR", "/proc/self"},
	} {
		if err := os.Setenv(variable[0], variable[1]); err != nil {
			return err
		}
	}
	// With this variable, every login would carry the container's service token.
	return os.Unsetenv("SNOWFLAKE_RUNNING_INSIDE_SPCS")
}
