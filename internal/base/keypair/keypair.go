// Package keypair keeps a TLS certificate and its key current with their files. After the files are replaced, new
// connections get the new pair. While the files are unreadable or do not match, they get the previous one.
package keypair

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// checkEvery is the least time between two reads of the files.
const checkEvery = time.Second

// Files is a key pair in two PEM files. Nothing need signal a renewal, because new connections check the files.
// It is safe for concurrent use.
type Files struct {
	certFile, keyFile string
	log               *slog.Logger

	mu      sync.Mutex
	pair    *tls.Certificate // the last valid one
	checked time.Time
	failure string // why the last check failed, so that each reason is logged once
}

// Load reads a key pair. Renewals and their failures are logged, unless log is nil.
func Load(certFile, keyFile string, log *slog.Logger) (*Files, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	pair, _, err := read(certFile, keyFile) // a start has no previous pair to prefer to an incomplete chain
	if err != nil {
		return nil, err
	}
	return &Files{certFile: certFile, keyFile: keyFile, log: log, pair: pair, checked: time.Now()}, nil
}

// read loads a pair, and reports whether the certificate's file ends inside a block, which package tls ignores.
func read(certFile, keyFile string) (_ *tls.Certificate, cutOff bool, _ error) {
	certPEM, err := os.ReadFile(certFile)
	if err != nil {
		return nil, false, err
	}
	keyPEM, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, false, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err == nil && pair.Leaf == nil { // as with GODEBUG=x509keypairleaf=0
		pair.Leaf, err = x509.ParseCertificate(pair.Certificate[0])
	}
	if err != nil {
		return nil, false, fmt.Errorf("%s and %s: %w", certFile, keyFile, err)
	}
	cutOff = bytes.Count(certPEM, []byte("-----BEGIN ")) > bytes.Count(certPEM, []byte("-----END "))
	return &pair, cutOff, nil
}

// Present makes a configuration present the current pair in place of its own, as a server and as a client.
func (f *Files) Present(config *tls.Config) {
	config.Certificates = nil // a client that names no host would get these
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.Current(), nil }
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if pair := f.Current(); request.SupportsCertificate(pair) == nil {
			return pair, nil
		}
		return new(tls.Certificate), nil // a server may accept a client without one
	}
}

// Current returns the pair for a new connection. Its Leaf is set.
func (f *Files) Current() *tls.Certificate {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.checked) >= checkEvery {
		f.checked = time.Now()
		f.reload()
	}
	return f.pair
}

// reload reads the files whatever their size and time, because neither changes when their owner is corrected.
func (f *Files) reload() {
	pair, cutOff, err := read(f.certFile, f.keyFile)
	if cutOff {
		err = fmt.Errorf("%s ends in the middle of a certificate", f.certFile)
	}
	if err != nil {
		if err.Error() != f.failure {
			f.log.Error("cannot reload the TLS certificate; the previous one stays in use", "err", err)
		}
		f.failure = err.Error()
		return
	}
	if !bytes.Equal(pair.Leaf.Raw, f.pair.Leaf.Raw) {
		f.log.Info("reloaded the TLS certificate", "file", f.certFile, "until", pair.Leaf.NotAfter)
	}
	f.pair, f.failure = pair, ""
}
