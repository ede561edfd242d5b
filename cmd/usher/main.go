// Command usher runs and administers Usher, which computes audiences from events in real time. `usher demo`
// shows it, and `usher --help` lists the commands.
//
// The package holds flags, help, output and exit codes. A command's file has its name; cli_*.go are shared by
// all commands. The commands' logic is under internal/, and `usher serve` runs package cluster/node.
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
