// Command withclock builds usher with a clock that a test can shift, and prints the binary's path. The console's
// browser tests run it from the repository's root, and remove the binary's directory.
package main

import (
	"fmt"
	"os"

	"github.com/usher-audiences/usher/e2e/program"
)

func main() {
	binary, err := program.BuildWithClock("./cmd/usher")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(binary)
}
