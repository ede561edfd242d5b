package main

import (
	"strings"

	"github.com/spf13/pflag"

	presets "github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// destinationFlags name the secrets and private hosts that stored destinations may use on this node.
type destinationFlags struct {
	secrets, private []string
}

func (d *destinationFlags) add(f *pflag.FlagSet) {
	f.StringArrayVar(&d.secrets, "destination-secret", nil,
		"let destinations use a secret with some hosts: `NAME=HOST[,HOST]` for an environment variable, or file:PATH=HOST[,HOST]; repeat it, or separate several by semicolons")
	f.StringSliceVar(&d.private, "destination-allow-private", nil, "let destinations reach `HOST:PORT` at a loopback or private address; may be repeated")
}

// opener returns a function that opens a destination's sender with the allowed secrets.
func (d *destinationFlags) opener(con *console) (func(preset.Config) (preset.Sender, error), error) {
	policy := outbound.Policy{Env: con.env}
	for binding := range strings.SplitSeq(strings.Join(d.secrets, ";"), ";") {
		if binding = strings.TrimSpace(binding); binding == "" {
			continue
		}
		if err := policy.AllowSecret(binding); err != nil {
			return nil, usagef("--destination-secret: %w", err)
		}
	}
	for _, host := range d.private {
		if err := policy.AllowPrivateHost(host); err != nil {
			return nil, usagef("--destination-allow-private: %w", err)
		}
	}
	return func(cfg preset.Config) (preset.Sender, error) { return presets.Open(cfg, policy) }, nil
}
