package gateway

import (
	"crypto/tls"
	"log/slog"

	"github.com/usher-audiences/usher/internal/base/keypair"
)

// Certificate returns a TLS configuration for [Serve] from two PEM files. After they are replaced, new
// connections get the new certificate. While the two do not match, they get the previous one.
func Certificate(certFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	pair, err := keypair.Load(certFile, keyFile, log)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	pair.Present(config)
	return config, nil
}
