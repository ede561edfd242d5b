package cluster

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/usher-audiences/usher/bus/subject"
)

// Config configures a [Member]. Partitions is required; other zero values select the defaults.
type Config struct {
	Cluster    string // the cluster's name. Default "usher"
	Name       string // the node's name, unique in the cluster. Default: generated at each start
	Partitions int    // the installation's partition count
	Source     Source // default Alone
	Version    string // the program's version, shown to other nodes
	Machine    string // identifies the host to other nodes; empty if unknown

	// Recorded, if set, is called for each ownership change that this node stores. It must not block.
	Recorded func(HandOver)

	Logger *slog.Logger // receives ownership changes, and protoactor's warnings and errors. Default: none
}

func (c Config) validate() (Config, error) {
	if c.Partitions < 1 || c.Partitions > subject.PartitionsMax {
		return c, fmt.Errorf("cluster: Config.Partitions is %d, expected 1 to %d", c.Partitions, subject.PartitionsMax)
	}
	if len(c.Name) > subject.KeyMax {
		return c, errors.New("cluster: Config.Name is too long")
	}
	if c.Cluster == "" {
		c.Cluster = "usher"
	}
	if c.Source == nil {
		c.Source = Alone{}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}
