package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/ops/clusterdir"
	"github.com/usher-audiences/usher/internal/ops/spread"
)

func newClusterRemove(term *terminal) *cobra.Command {
	var dir string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "remove HOST",
		Short: "Take a host's server out of the cluster",
		Long: `Move a host's replicas to the other servers, remove its server from the cluster,
and drop it from the lists of servers in --dir. Stop the host afterwards. If it
is already down, the others copy its replicas from each other, and the command
waits for that. Nodes keep running. It is safe to interrupt and to repeat.

It refuses while another server is down, and if fewer than three servers, or
fewer servers than replicas, would remain. docs/scale.md is the guide.`,
		Example: `  usher cluster remove n5 --dir prod`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			const addFirst = "add another host first (docs/scale.md#add-servers)"
			return remedies{
				{clusterdir.ErrNoAuthority, "pass the --dir of `usher cluster init`"},
				{clusterdir.ErrTooFewHosts, addFirst},
				{spread.ErrTooFewServers, addFirst},
				{replicas.ErrServerDown, "start or remove that one first (docs/operations.md#a-lost-server), and repeat the command"},
			}.addTo(removeHost(cmd.Context(), term, dir, args[0], dryRun))
		},
	}
	addClusterDirFlag(cmd, &dir)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "make the checks, but change nothing")
	return cmd
}

func removeHost(ctx context.Context, term *terminal, dir, host string, dryRun bool) error {
	removal, err := clusterdir.PlanRemoval(dir, host)
	if err != nil {
		return err
	}
	state, err := removeServer(ctx, term, removal, dryRun)
	if err != nil {
		return err
	}
	if state == spread.NotMember && !removal.Known {
		return fmt.Errorf("%s is not a host of this cluster: expected one of %s", host, removal.Remaining)
	}
	if dryRun {
		term.print("dry run: %s can be removed", host)
		return nil
	}
	changed, err := removal.Apply()
	if err != nil {
		return fmt.Errorf("the server is removed, but repeat the command to update %s: %w", dir, err)
	}
	remaining := len(removal.Remaining)
	term.print("%s is removed, and %d servers remain", host, remaining)
	term.say("Stop it for good, and delete its folder there and in %s: it has passwords and personal data.", dir)
	if len(changed) > 0 {
		term.say("These files no longer list it. Copy them to their hosts and clients; no restart is needed:")
	}
	for _, name := range changed {
		term.say("  %s", filepath.Join(dir, name))
	}
	if remaining%2 == 0 {
		term.say("warning: %d servers survive no more failures than %d", remaining, remaining-1)
	}
	return nil
}

func removeServer(ctx context.Context, term *terminal, removal *clusterdir.Removal, dryRun bool) (spread.ServerState, error) {
	node, err := connectAs(ctx, &removal.Node)
	if err != nil {
		return spread.NotMember, err
	}
	defer node.Close()
	system, err := loginFlags(&removal.System).dial()
	if err != nil {
		return spread.NotMember, err
	}
	defer system.Close()
	sayWaiting := term.sayEvery(plainInterval)
	return spread.Remove(ctx, node, system, removal.Host.Folder(), spread.Config{
		DryRun:  dryRun,
		Control: controlConfig(term),
		Actor:   cliActor(),
		Moved: func(m replicas.Move) {
			sayWaiting = term.sayEvery(plainInterval)
			term.say("moved %s from %s to %s", m.Stream, m.From, m.To)
		},
		Waiting: func(reason string) { sayWaiting("waiting: %s", reason) },
	})
}

// connectAs waits for the election that follows a host's failure.
func connectAs(ctx context.Context, login *clusterdir.Login) (*bus.Conn, error) {
	cfg, err := loginFlags(login).busConfig()
	if err != nil {
		return nil, err
	}
	cfg.ConnectPatience = 30 * time.Second
	return bus.Connect(ctx, cfg)
}

func loginFlags(l *clusterdir.Login) *connFlags {
	return &connFlags{url: l.URLs, user: l.User, password: l.Password, tlsCA: l.CAFile, tlsCert: l.CertFile, tlsKey: l.KeyFile}
}
