package main

import (
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/ops/health"
)

func newHealth(term *terminal) *cobra.Command {
	var pid int
	cmd := &cobra.Command{
		Use:   "health --pid PID",
		Short: "Check that a container's node or gateway is ready",
		Long: `Request /readyz from the node or gateway that runs as a process, and exit with
code 1 unless it is ready. This is the health check of the image, which has no
other program. It needs Linux, and the process's user and working directory.

The address comes from the process's own flags and variables. A process without
/readyz, such as a sync or a node with --http '', passes.`,
		Example: `  usher health --pid 1`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if pid < 1 {
				return usagef("expected --pid with the process of a node or gateway; in a container, that is 1")
			}
			process, err := health.ReadProcess(pid)
			if err != nil {
				return err
			}
			listener, err := listenerOf(process)
			if err != nil {
				return err
			}
			if listener.Host == "" {
				term.print("nothing to check: process %d is not a node or gateway with an HTTP address", pid)
				return nil
			}
			if err := health.Ready(cmd.Context(), listener); err != nil {
				return err
			}
			term.print("ready")
			return nil
		},
	}
	cmd.Flags().IntVar(&pid, "pid", 0, "`PID` of the process to check")
	return cmd
}

// listenerOf returns where a process serves /readyz, or no host. It resolves the flags as the process did.
func listenerOf(process health.Process) (url.URL, error) {
	root := newRoot(&terminal{out: io.Discard, err: io.Discard, env: process.LookupEnv})
	cmd, args, err := root.Find(process.Args)
	if err != nil {
		return url.URL{}, err
	}
	flag := map[string]string{"usher serve": "http", "usher cluster start": "http", "usher gateway": "listen"}[cmd.CommandPath()]
	if flag == "" {
		return url.URL{}, nil
	}
	if err := cmd.ParseFlags(args); err != nil {
		return url.URL{}, err
	}
	if err := cmd.ValidateArgs(cmd.Flags().Args()); err != nil {
		return url.URL{}, err
	}
	resolve := root.PersistentPreRunE
	if cmd.PersistentPreRunE != nil {
		resolve = cmd.PersistentPreRunE
	}
	if err := resolve(cmd, cmd.Flags().Args()); err != nil {
		return url.URL{}, err
	}
	listener := url.URL{Scheme: "http", Host: cmd.Flag(flag).Value.String()}
	if cert := cmd.Flag("https-cert"); cert != nil && cert.Value.String() != "" {
		listener.Scheme = "https"
	}
	return listener, nil
}
