package source_test

// The tests that read through Table.Read share this binary. Those of Snowflake are in its own package.
import (
	_ "github.com/usher-audiences/usher/internal/source/drivers/mysql"
	_ "github.com/usher-audiences/usher/internal/source/drivers/parquet"
	_ "github.com/usher-audiences/usher/internal/source/drivers/postgres"
	_ "github.com/usher-audiences/usher/internal/source/drivers/s3"
)
