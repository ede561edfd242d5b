package gateway

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// certificateEvery is how often it is looked whether a certificate was renewed.
const certificateEvery = time.Second

// certificate is a pair of files. Whoever renews them tells nobody, so connections
// look for themselves.
type certificate struct {
	certFile, keyFile string
	log               *slog.Logger

	mu     sync.Mutex
	pair   *tls.Certificate
	marks  [2]mark // of the files that were read last
	looked time.Time
}

// mark tells whether a file is still the same: its size and when it was written.
type mark struct {
	size    int64
	written time.Time
}

// Certificate returns a configuration for [Serve] with the certificate in two files
// in PEM form. Once they are replaced, new connections get the new one; while the
// two do not fit together they get the one before.
func Certificate(certFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	c := &certificate{certFile: certFile, keyFile: keyFile, log: log}
	if _, err := c.renew(time.Now()); err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current(time.Now()), nil },
	}, nil
}

// current is what a new connection gets.
func (c *certificate) current(now time.Time) *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.looked) < certificateEvery {
		return c.pair
	}
	switch renewed, err := c.renew(now); {
	case err != nil:
		c.log.Error("cannot reload the TLS certificate; the previous one stays in use", "err", err)
	case renewed:
		c.log.Info("reloaded the TLS certificate", "until", c.pair.Leaf.NotAfter)
	}
	return c.pair
}

// renew reads the files if they are others. What is wrong with them it says once.
func (c *certificate) renew(now time.Time) (bool, error) {
	c.looked = now
	var marks [2]mark
	for i, name := range []string{c.certFile, c.keyFile} {
		info, err := os.Stat(name)
		if err != nil && c.pair == nil {
			return false, err
		}
		if err == nil { // else it is being replaced
			marks[i] = mark{info.Size(), info.ModTime()}
		}
	}
	if marks == c.marks {
		return false, nil
	}
	c.marks = marks
	pair, err := tls.LoadX509KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return false, fmt.Errorf("%s and %s: %w", c.certFile, c.keyFile, err)
	}
	c.pair = &pair
	return true, nil
}
