#!/bin/sh
# Writes the licenses and notices of everything that is linked into usher. From the repository's root:
#
#   deploy/licenses.sh FOLDER [GOOS]
#
# go-licenses fails for a license that it does not know. It copies a module's whole source if the license
# asks for that, as the MPL does.
set -eu
folder=${1:?usage: deploy/licenses.sh FOLDER [GOOS]}
system=${2:-$(go env GOOS)}

# -exec sets the target of the analysis, while the tool itself is built for this machine.
go run -exec "env CGO_ENABLED=0 GOOS=$system GOROOT=$(go env GOROOT)" github.com/google/go-licenses/v2@v2.0.1 \
	save ./cmd/usher --force --save_path "$folder/modules"

# The tool covers neither the standard library nor the embedded front end, whose build lists its own.
mkdir -p "$folder/go" "$folder/web"
cp -f "$(go env GOROOT)/LICENSE" "$folder/go"
cp -f internal/server/web/dist/*LICENSE* "$folder/web"

# It also takes only the license nearest to a package, and this module has a different one at its root.
parser=github.com/ua-parser/uap-go
mkdir -p "$folder/modules/$parser"
cp -f "$(go list -m -f '{{.Dir}}' "$parser")/LICENSE" "$folder/modules/$parser"

# The list of crawlers is embedded data.
mkdir -p "$folder/crawler-user-agents"
cp -f internal/tracker/useragent/crawlers/LICENSE "$folder/crawler-user-agents"

chmod -R u+w,a+rX "$folder" # the module cache is read-only
