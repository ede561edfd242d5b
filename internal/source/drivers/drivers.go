// Package drivers links the driver of every source. They are large, so only entry points import it, and a test
// imports the drivers that it needs.
package drivers

import (
	_ "github.com/usher-audiences/usher/internal/source/drivers/mysql"     // registers itself
	_ "github.com/usher-audiences/usher/internal/source/drivers/parquet"   // registers itself
	_ "github.com/usher-audiences/usher/internal/source/drivers/postgres"  // registers itself
	_ "github.com/usher-audiences/usher/internal/source/drivers/s3"        // registers itself
	_ "github.com/usher-audiences/usher/internal/source/drivers/snowflake" // registers itself
)
