package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/ops/clusterdir"
)

func newCluster(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Set up and start a cluster with TLS and passwords",
		Long: `Write a folder for each host of a cluster, and start its NATS server and node
from that folder. docs/scale.md is the guide.`,
		Example: `  usher cluster init n1 n2 n3 --dir prod
  usher cluster start prod/n1              # on n1; likewise on n2 and n3
  usher doctor --config prod/operator
  usher serve --config prod/node           # a fourth node, on any machine`,
	}
	return withSubcommands(cmd, newClusterInit(term), newClusterStart(term), newClusterServer(term),
		newClusterRenew(term), newClusterSpread(term), newClusterRemove(term))
}

func addClusterDirFlag(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "dir", "./usher-cluster", "`DIR` that holds the cluster's folders")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *dir == "" {
			return usagef("--dir is empty: expected a directory, such as ./usher-cluster")
		}
		return nil
	}
}

func newClusterInit(term *terminal) *cobra.Command {
	var cfg clusterdir.Config
	var keyFile string
	cmd := &cobra.Command{
		Use:   "init HOST HOST HOST...",
		Short: "Write the configuration, certificates and passwords of a cluster",
		Long: `Write a cluster's folders into --dir. A HOST is the DNS name or IP address at
which the other hosts and all clients reach it. No host is contacted.

  HOST/       that host's NATS server and node, with systemd units
  node/       further nodes, which run without a server
  operator/   your credentials, for --config
  clients/    credentials of your applications, gateways and NATS tools
  authority/  the CA's key and all passwords; give it to no host

Repeating the command adds missing files and new hosts. It never overwrites a
secret or a configuration file, and lists those that differ from its own.`,
		Example: `  usher cluster init n1.example.com n2.example.com n3.example.com --dir prod
  usher cluster init 127.0.0.1 127.0.0.2 127.0.0.3 --dir trial --partitions 4`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cfg.Hosts, err = clusterdir.ParseHosts(args); err != nil {
				return &usageError{err: err}
			}
			if cfg.Partitions < 1 || cfg.Partitions > subject.PartitionsMax {
				return usagef("--partitions %d: expected 1 to %d", cfg.Partitions, subject.PartitionsMax)
			}
			if !cmd.Flags().Changed("partitions") {
				cfg.Partitions = 0
			}
			if cfg.SecretsKey, err = readSecretsKey(keyFile); err != nil {
				return usagef("--secrets-key-file: %w", err)
			}
			cfg.Now = time.Now()
			result, err := clusterdir.Init(cfg)
			if err == nil {
				printClusterInit(term, cfg, result)
			}
			return err
		},
	}
	addClusterDirFlag(cmd, &cfg.Dir)
	cmd.Flags().IntVar(&cfg.Partitions, "partitions", clusterdir.DefaultPartitions, "number of partitions; fixed at installation")
	cmd.Flags().StringVar(&keyFile, "secrets-key-file", "", "`FILE` with the key for stored secrets, when moving an installation (default: generated)")
	return cmd
}

// readSecretsKey returns "" without a file.
func readSecretsKey(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	if (secret.Keys{File: file}).Check() != nil {
		return "", fmt.Errorf("%s is not a key for stored secrets, such as secrets.key in a node's --data", file)
	}
	return strings.TrimSpace(string(text)), nil
}

func printClusterInit(term *terminal, cfg clusterdir.Config, result clusterdir.Result) {
	term.say("wrote %s in %s", count(len(result.Written), "file"), cfg.Dir)
	for _, host := range result.Dropped {
		term.say("warning: %s is no longer a host of this cluster; if that is a mistake, repeat the command with it", host)
	}
	if n := len(cfg.Hosts); n%2 == 0 {
		term.say("warning: %d servers survive no more failures than %d; for more capacity, add a node without a server", n, n-1)
	}
	if len(result.Kept) > 0 {
		term.say("kept these files, which differ from what would be written; to replace one, delete it and repeat the command:")
	}
	for _, name := range result.Kept {
		term.say("  %s", filepath.Join(cfg.Dir, name))
	}
	if result.Expires.IsZero() {
		return
	}
	if len(result.Added) > 0 {
		term.say("\nCopy each new host's folder to that host, and start it there:")
	}
	for _, host := range result.Added {
		term.say("  usher cluster start %s", filepath.Join(cfg.Dir, host.Folder()))
	}
	term.say("Then check the cluster:")
	term.say("  usher doctor --config %s", filepath.Join(cfg.Dir, clusterdir.OperatorFolder))
	term.say("\nKeep %s private, and back it up: it has every secret.", cfg.Dir)
	term.say("The new certificates expire on %s. Run `usher cluster renew` before then.", result.Expires.Format(time.DateOnly))
}

func newClusterStart(term *terminal) *cobra.Command {
	var flags serveFlags
	cmd := &cobra.Command{
		Use:   "start FOLDER",
		Short: "Run a host's NATS server and node",
		Long: `Run the NATS server and the node of a host's folder in one process. Both store
their data in FOLDER/data. The node is ready once the other hosts have started.
On interrupt, it hands over its partitions before the server stops. While nodes
of an older evaluation version run, the server runs and the node waits.

The flags of "usher serve" apply, and override FOLDER/usher.env. The folder's
systemd units run the same as two processes: "usher cluster server FOLDER" and
"usher serve --config FOLDER".`,
		Example: `  usher cluster start prod/n1
  usher cluster start prod/n1 --gateway :8080`,
		Args: cobra.ExactArgs(1),
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("config") {
				return usagef("--config does not apply: the settings are those of %s", args[0])
			}
			if err := checkHostFolder(args[0]); err != nil {
				return err
			}
			if err := flagsFromConfig(cmd, term, args[0]); err != nil {
				return err
			}
			return flagsFromEnvironment(cmd, term)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(cmd); err != nil {
				return err
			}
			log := newLogger(term, flags.logFormat)
			ctx, stop := asService(cmd.Context(), log)
			defer stop()
			nats, err := startHostServer(args[0], log)
			if err != nil {
				return err
			}
			flags.hostedServer = nats.Name()
			term.say("the node starts once NATS has a leader; the first time, that needs all hosts")
			err = serve(ctx, term, flags)
			return errors.Join(err, nats.Stop())
		},
	}
	flags.add(cmd)
	addAliases(cmd.Flags())
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	return cmd
}

func newClusterServer(term *terminal) *cobra.Command {
	return &cobra.Command{
		Use:   "server FOLDER",
		Short: "Run only a host's NATS server",
		Long: `Run the NATS server of a host's folder, as "nats-server -c nats.conf" does in
that folder. It reads its configuration only at start. New connections get a
renewed certificate without a restart.`,
		Example: `  usher cluster server prod/n1`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkHostFolder(args[0]); err != nil {
				return err
			}
			log := newLogger(term, "text")
			ctx, stop := asService(cmd.Context(), log)
			defer stop()
			nats, err := startHostServer(args[0], log)
			if err != nil {
				return err
			}
			<-ctx.Done()
			return errors.Join(nats.Stop(), endedBySignal(ctx))
		},
	}
}

// startHostServer makes a wrong configuration a usage error, after which systemd does not restart the server.
func startHostServer(folder string, log *slog.Logger) (*clusterdir.Server, error) {
	nats, err := clusterdir.StartServer(folder, log)
	if errors.Is(err, clusterdir.ErrConfiguration) {
		return nil, &usageError{err: err}
	}
	return nats, err
}

func checkHostFolder(folder string) error {
	if err := clusterdir.CheckHostFolder(folder); err != nil {
		return usagef("%w: expected a host's folder from `usher cluster init`. A node without a server starts with `usher serve --config FOLDER`", err)
	}
	return nil
}

func newClusterRenew(term *terminal) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "renew",
		Short: "Renew a cluster's certificates",
		Long: `Replace ca.pem and cert.pem in every folder of --dir. The new certificates are
valid for two years. Keys and passwords do not change.

Copy both files to each host and client. Usher's own processes use the new
certificate without a restart; reload or restart other programs. Old and new
certificates work together until the old ones expire.`,
		Example: `  usher cluster renew --dir prod`,
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			result, err := clusterdir.Renew(dir, time.Now())
			if err != nil {
				return remedies{{clusterdir.ErrNoAuthority, "pass the --dir of `usher cluster init`"}}.addTo(err)
			}
			term.say("renewed the certificates in %s until %s", dir, result.Expires.Format(time.DateOnly))
			term.say("  copy ca.pem and cert.pem to each host and client; only programs other than usher need a restart")
			return nil
		},
	}
	addClusterDirFlag(cmd, &dir)
	return cmd
}
