// Package clusterdir writes the folders of a secure cluster, and runs a NATS server from one.
//
//	authority/     the CA's key and all secrets; the other folders are derived from it
//	HOST/          a NATS server and a node
//	node/          any number of further nodes
//	operator/      credentials for the command line
//	clients/ROLE/  credentials for gateways and applications
//
// A secret is created once and never replaced. [Init] can therefore be repeated, after an
// interruption or with more hosts, and [Renew] replaces only certificates. A [Removal] edits only lists of servers.
package clusterdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"
)

// Names of folders and files.
const (
	OperatorFolder  = "operator"
	NodeFolder      = "node"
	clientsFolder   = "clients"
	authorityFolder = "authority"

	SettingsFile   = "usher.env"
	serverFile     = "nats.conf"
	caFile         = "ca.pem"
	certFile       = "cert.pem"
	keyFile        = "key.pem"
	secretsKeyFile = "secrets.key"
	dataFolder     = "data"
)

// DefaultPartitions is the number of partitions in deploy/nats/mapping.conf.
const DefaultPartitions = 64

// Config describes a cluster.
type Config struct {
	Dir   string
	Hosts []Host
	// Partitions is 0 for the number that Dir already has, or else [DefaultPartitions].
	Partitions int
	// SecretsKey is the text of an existing key for stored secrets, or empty for Dir's own.
	SecretsKey string
	// Now is when new certificates become valid.
	Now time.Time
}

// Result says what [Init] or [Renew] did. Its paths are relative to the directory.
type Result struct {
	Written []string
	// Kept lists the existing files that differ from what Init would have written.
	Kept []string
	// Added lists the hosts that got a certificate, and so cannot be running with this folder yet.
	Added []Host
	// Dropped lists the hosts of an earlier Init that this one left out. Their folders stay.
	Dropped []Host
	// Expires is when the new certificates expire, or zero if there is none.
	Expires time.Time
}

// Init writes the files that the cluster's directory lacks.
func Init(cfg Config) (Result, error) {
	a, err := openAuthority(cfg.Dir)
	if errors.Is(err, ErrNoAuthority) {
		a, err = createAuthority(cfg)
	}
	if err != nil {
		return Result{}, err
	}
	payload := largestPayload(cfg.Dir, a.Hosts)
	dropped := slices.DeleteFunc(slices.Clone(a.Hosts), func(host Host) bool { return slices.Contains(cfg.Hosts, host) })
	if err := a.adopt(cfg); err != nil {
		return Result{}, err
	}
	issuer, err := newIssuer(a.key, cfg.Now)
	if err != nil {
		return Result{}, err
	}
	w := writer{Result: Result{Dropped: dropped}, dir: cfg.Dir, issuer: issuer}
	for _, f := range a.folders() {
		files, err := a.files(f, payload)
		if err != nil {
			return w.Result, err
		}
		if err := w.complete(f, files); err != nil {
			return w.Result, err
		}
	}
	for _, host := range a.Hosts {
		if slices.Contains(w.Written, filepath.Join(host.Folder(), certFile)) {
			w.Added = append(w.Added, host)
		}
	}
	return w.Result, nil
}

// Renew replaces every certificate with a new one for the same key. Old and new ones accept each other, so
// the hosts can change over one at a time.
func Renew(dir string, now time.Time) (Result, error) {
	a, err := openAuthority(dir)
	if err != nil {
		return Result{}, err
	}
	issuer, err := newIssuer(a.key, now)
	if err != nil {
		return Result{}, err
	}
	// Issue all first, so that a missing folder changes nothing.
	var renewed []file
	for _, f := range a.folders() {
		key, err := readKey(filepath.Join(dir, f.path, keyFile))
		if errors.Is(err, fs.ErrNotExist) {
			return Result{}, fmt.Errorf("%w: copy it back, or repeat `usher cluster init` to create a new key", err)
		}
		if err != nil {
			return Result{}, err
		}
		cert, err := issuer.issue(f, key)
		if err != nil {
			return Result{}, err
		}
		renewed = append(renewed, file{filepath.Join(f.path, caFile), issuer.pem, public}, file{filepath.Join(f.path, certFile), cert, public})
	}
	result := Result{Expires: issuer.expires}
	for _, f := range renewed {
		if err := f.replace(dir); err != nil {
			return result, err
		}
		result.Written = append(result.Written, f.name)
	}
	return result, nil
}
