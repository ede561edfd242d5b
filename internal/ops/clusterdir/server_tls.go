package clusterdir

import (
	"crypto/tls"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats-server/v2/conf"
	"github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/internal/base/keypair"
)

// followRenewals makes the server use renewed certificates on all its ports, and for the routes that it opens.
// The options do not name the files, so it reads the configuration again, from the working directory.
func followRenewals(options *server.Options, log *slog.Logger) error {
	if options.OCSPConfig != nil { // the server staples its responses to the certificates that it has loaded
		return nil
	}
	settings, err := conf.ParseFile(serverFile)
	if err != nil {
		return err
	}
	// An operator may have added the last three.
	for config, block := range map[*tls.Config]any{
		options.TLSConfig:           lookUp(settings, "tls"),
		options.Cluster.TLSConfig:   lookUp(settings, "cluster", "tls"),
		options.Websocket.TLSConfig: lookUp(settings, "websocket", "tls"),
		options.LeafNode.TLSConfig:  lookUp(settings, "leafnodes", "tls"),
		options.MQTT.TLSConfig:      lookUp(settings, "mqtt", "tls"),
	} {
		cert, _ := lookUp(block, "cert_file").(string)
		key, _ := lookUp(block, "key_file").(string)
		if config == nil || cert == "" {
			continue
		}
		pair, err := loadPair(cert, key, log)
		if err != nil {
			return err
		}
		pair.Present(config)
	}
	return nil
}

// loadPair loads a pair that outlasts a change of the working directory.
func loadPair(cert, key string, log *slog.Logger) (*keypair.Files, error) {
	cert, err := filepath.Abs(cert)
	if err != nil {
		return nil, err
	}
	key, err = filepath.Abs(key)
	if err != nil {
		return nil, err
	}
	return keypair.Load(cert, key, log)
}

// lookUp returns the value at a path of a parsed configuration, or nil. Like the server, it ignores case.
func lookUp(value any, path ...string) any {
	if len(path) == 0 {
		return value
	}
	block, _ := value.(map[string]any)
	for name, inner := range block {
		if strings.EqualFold(name, path[0]) {
			return lookUp(inner, path[1:]...)
		}
	}
	return nil
}
