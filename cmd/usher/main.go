// Command usher runs and administers Usher, which computes audiences from events in real time. `usher demo`
// shows it, and `usher --help` lists the commands.
//
// The package holds flags, help, output and exit codes. A command's file has its name; cli_*.go are shared by
// all commands. The commands' logic is under internal/, and `usher serve` runs package cluster/node.
package main

import (
	"os"
	"strings"
	"time"
	_ "time/tzdata" // TZ works without zone files, as in the container image

	"github.com/usher-audiences/usher/internal/ops/bench"
	"github.com/usher-audiences/usher/internal/ops/demo"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == bench.ChildArgument {
		os.Exit(bench.Child(os.Stdin, os.Stdout, os.Stderr, os.Getenv))
	}
	useTimeZone()
	if len(os.Args) == 2 && os.Args[1] == demo.NodeArgument {
		os.Exit(runDemoNode())
	}
	os.Exit(run(untilSignal(), os.Args[1:], systemTerminal()))
}

// useTimeZone applies TZ. A dependency may have read the local zone during initialization,
// before the embedded zone data was registered, which leaves it at UTC.
func useTimeZone() {
	name := strings.TrimPrefix(os.Getenv("TZ"), ":")
	if zone, err := time.LoadLocation(name); name != "" && err == nil {
		time.Local = zone
	}
}
