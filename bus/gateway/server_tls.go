package gateway

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// certificateEvery is how often the certificate's files are checked for changes.
const certificateEvery = time.Second

// certificate is a key pair in two files. Nothing signals a renewal, so new connections check the files.
type certificate struct {
	certFile, keyFile string
	log               *slog.Logger

	mu      sync.Mutex
	pair    *tls.Certificate
	stamps  [2]fileStamp // of the files as last read
	checked time.Time
}

// fileStamp identifies a file's version by its size and modification time.
type fileStamp struct {
	size    int64
	written time.Time
}

// Certificate returns a TLS configuration for [Serve] from two PEM files. After they are replaced, new
// connections get the new certificate. While the two do not match, they get the previous one.
func Certificate(certFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	c := &certificate{certFile: certFile, keyFile: keyFile, log: log}
	if _, err := c.reload(time.Now()); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current(time.Now()), nil },
	}, nil
}

// current returns the certificate for a new connection.
func (c *certificate) current(now time.Time) *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.checked) < certificateEvery {
		return c.pair
	}
	switch renewed, err := c.reload(now); {
	case err != nil:
		c.log.Error("cannot reload the TLS certificate; the previous one stays in use", "err", err)
	case renewed:
		c.log.Info("reloaded the TLS certificate", "until", c.pair.Leaf.NotAfter)
	}
	return c.pair
}

// reload reads the files if they have changed. It returns an error only once per change.
func (c *certificate) reload(now time.Time) (bool, error) {
	c.checked = now
	var stamps [2]fileStamp
	for i, name := range []string{c.certFile, c.keyFile} {
		info, err := os.Stat(name)
		if err != nil && c.pair == nil {
			return false, err
		}
		if err == nil { // else it is being replaced
			stamps[i] = fileStamp{info.Size(), info.ModTime()}
		}
	}
	if stamps == c.stamps {
		return false, nil
	}
	c.stamps = stamps
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return false, fmt.Errorf("%s and %s: %w", c.certFile, c.keyFile, err)
	}
	c.pair = &pair
	return true, nil
}
