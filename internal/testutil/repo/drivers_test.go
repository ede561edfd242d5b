package repo

import (
	"slices"
	"strings"
	"testing"
)

// drivers links the driver of every source, each from a package below it.
const drivers = "internal/source/drivers"

// driverModules maps the large libraries of sources to the driver that may import each.
func driverModules() map[string]string {
	return map[string]string{
		"github.com/go-sql-driver":  "mysql",
		"github.com/jackc":          "postgres",
		"github.com/minio/minio-go": "s3",
		"github.com/parquet-go":     "parquet",
		"github.com/snowflakedb":    "snowflake",
	}
}

// entryPoints lists the released packages through which a user can name any source.
func entryPoints() []string {
	return []string{"cluster/node/nodeconfig", "cmd/usher", "cmd/usher/customer", "cmd/usher/customer/table"}
}

// driverBreach keeps the drivers out of the packages that others import, whose tests would all link them.
func driverBreach(s source, imp string) string {
	if s.isTest() || s.dir() == drivers || s.dir() == "internal/testutil/testdb" {
		return ""
	}
	for root, driver := range driverModules() {
		if within(imp, root) && s.dir() != drivers+"/"+driver {
			return "is not the driver " + driver + " and imports"
		}
	}
	dep := strings.TrimPrefix(imp, module+"/")
	linksDrivers := within(dep, drivers) || slices.Contains(entryPoints(), dep)
	if linksDrivers && !slices.Contains(entryPoints(), s.dir()) && s.dir() != "internal/ops/demo" {
		return "is no entry point and links the drivers through"
	}
	return ""
}

func TestEntryPointsLinkEveryDriver(t *testing.T) {
	for _, pkg := range entryPoints() {
		deps := goListDeps(t, module+"/"+pkg)
		for _, driver := range driverModules() {
			if !slices.Contains(deps, module+"/"+drivers+"/"+driver) {
				t.Errorf("%s does not link the driver %s", pkg, driver)
			}
		}
	}
}

func driverCases() []breach {
	const all, config = `import _ "` + module + "/" + drivers + `"`, `import _ "` + module + `/cluster/node/nodeconfig"`
	return []breach{
		{"library in its driver", drivers + "/postgres/a.go", `import _ "github.com/jackc/pgx/v5"`, ""},
		{"library outside its driver", "internal/source/a.go", `import _ "github.com/jackc/pgx/v5"`, "not the driver"},
		{"drivers in the program", "cmd/usher/a.go", all, ""},
		{"drivers in a node", "cluster/node/a.go", all, "no entry point"},
		{"drivers in the test kit", "internal/testutil/testnode/a.go", config, "no entry point"},
	}
}
