// Command usher decides, while people are still on the site, which audiences
// they are in. `usher demo` shows it; `usher --help` lists the rest.
//
// The package holds flags, help, output and exit codes. The commands' logic is
// under internal/, and package cluster/node is what `usher serve` runs.
package main

import (
	"context"
	"os"

	"github.com/usher-audiences/usher/internal/ops/bench"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == bench.ChildArgument {
		os.Exit(bench.Child(os.Stdin, os.Stdout, os.Stderr, os.Getenv))
	}
	useTimeZone()
	ctx, stop := untilSignal(context.Background())
	code := run(ctx, os.Args[1:], systemConsole())
	stop()
	os.Exit(code)
}
