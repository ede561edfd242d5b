package clusterdir

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// ErrNoAuthority is wrapped by the error for a directory that [Init] did not write.
var ErrNoAuthority = errors.New("has no folder " + authorityFolder)

// The files of the authority's folder.
const (
	caKeyFile   = "ca-key.pem"
	secretsFile = "secrets.json"
	layoutFile  = "cluster.json"
)

// authority is what all folders of a cluster are derived from.
type authority struct {
	layout
	secrets
	key *ecdsa.PrivateKey
}

// layout is stored apart from the secrets, because it changes when a host is added.
type layout struct {
	Hosts      []Host `json:"hosts"`
	Partitions int    `json:"partitions"`
}

type secrets struct {
	// Passwords are by the variable that stands for them in deploy/nats.
	Passwords  map[string]string `json:"passwords"`
	SecretsKey string            `json:"secretsKey"`
}

const (
	nodePassword       = "USHER_NODE_PASSWORD"
	operatorPassword   = "USHER_OPERATOR_PASSWORD"
	gatewayPassword    = "USHER_GATEWAY_PASSWORD"
	producerPassword   = "USHER_PRODUCER_PASSWORD"
	subscriberPassword = "USHER_SUBSCRIBER_PASSWORD"
	backendPassword    = "USHER_BACKEND_PASSWORD"
	systemPassword     = "USHER_SYSTEM_PASSWORD"
	routePassword      = "USHER_NATS_ROUTE_PASSWORD"
)

var alphanumeric = regexp.MustCompile(`^[a-zA-Z0-9]+$`)

func passwordVariables(backend bool) []string {
	all := []string{nodePassword, operatorPassword, gatewayPassword, producerPassword, subscriberPassword, systemPassword, routePassword}
	if backend {
		all = append(all, backendPassword)
	}
	return all
}

// hasBackend is false for a cluster from before that user. Its added hosts must have the accounts of the others.
func (s *secrets) hasBackend() bool { return s.Passwords[backendPassword] != "" }

// createAuthority generates the secrets in a new or empty directory. Any other may hold the folders of a
// cluster, which new secrets would not match.
func createAuthority(cfg Config) (*authority, error) {
	if err := os.MkdirAll(cfg.Dir, folderMode); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	if len(entries) > 0 {
		return nil, fmt.Errorf("%s contains %s, but %w: choose a new directory, or put that folder back", cfg.Dir, entries[0].Name(), ErrNoAuthority)
	}
	a := &authority{
		layout:  layout{Hosts: cfg.Hosts, Partitions: cmp.Or(cfg.Partitions, DefaultPartitions)},
		secrets: secrets{Passwords: make(map[string]string), SecretsKey: cmp.Or(cfg.SecretsKey, rand.Text()+rand.Text())},
	}
	for _, variable := range passwordVariables(true) {
		a.Passwords[variable] = rand.Text()
	}
	var keyText []byte
	if a.key, keyText, err = newKey(); err != nil {
		return nil, err
	}
	for _, f := range []file{
		{filepath.Join(authorityFolder, caKeyFile), keyText, private},
		jsonFile(secretsFile, a.secrets),
		jsonFile(layoutFile, a.layout),
		{".gitignore", []byte("*\n"), public},
	} {
		if err := f.create(cfg.Dir); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func jsonFile[T layout | secrets](name string, value T) file {
	text, _ := json.MarshalIndent(value, "", "  ") // both types have only strings and numbers
	return file{filepath.Join(authorityFolder, name), append(text, '\n'), private}
}

func openAuthority(dir string) (*authority, error) {
	folder := filepath.Join(dir, authorityFolder)
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s %w", dir, ErrNoAuthority)
	}
	a := new(authority)
	if err := a.read(folder); err != nil {
		return nil, fmt.Errorf("%s is unusable: %w; restore it from your copy, or delete %s if the cluster has never run", folder, err, dir)
	}
	return a, nil
}

func (a *authority) read(folder string) (err error) {
	if a.key, err = readKey(filepath.Join(folder, caKeyFile)); err != nil {
		return err
	}
	if err := readJSON(filepath.Join(folder, secretsFile), &a.secrets); err != nil {
		return err
	}
	if err := readJSON(filepath.Join(folder, layoutFile), &a.layout); err != nil {
		return err
	}
	return a.validate()
}

func readJSON(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	return nil
}

// validate checks what was read, because it is written into configuration files.
func (a *authority) validate() (err error) {
	for _, variable := range passwordVariables(a.hasBackend()) {
		if !alphanumeric.MatchString(a.Passwords[variable]) {
			return fmt.Errorf("%s: %s must consist of letters and digits", secretsFile, variable)
		}
	}
	if a.SecretsKey == "" {
		return fmt.Errorf("%s has no secretsKey", secretsFile)
	}
	if a.Partitions < 1 {
		return fmt.Errorf("%s has no partitions", layoutFile)
	}
	var names []string
	for _, host := range a.Hosts {
		names = append(names, string(host))
	}
	if a.Hosts, err = ParseHosts(names); err != nil {
		return fmt.Errorf("%s: %w", layoutFile, err)
	}
	return nil
}

// adopt records a changed list of hosts. A list without a majority of the known ones describes another
// cluster, which must not share this one's secrets.
func (a *authority) adopt(cfg Config) error {
	if cfg.Partitions != 0 && cfg.Partitions != a.Partitions {
		return fmt.Errorf("the cluster in %s has %d partitions, not %d: that number is fixed at installation", cfg.Dir, a.Partitions, cfg.Partitions)
	}
	if cfg.SecretsKey != "" && cfg.SecretsKey != a.SecretsKey {
		return fmt.Errorf("the cluster in %s already has another key for stored secrets", cfg.Dir)
	}
	remaining := 0
	for _, host := range a.Hosts {
		if slices.Contains(cfg.Hosts, host) {
			remaining++
		}
	}
	switch {
	case remaining == len(a.Hosts) && remaining == len(cfg.Hosts):
		return nil
	case 2*remaining <= len(a.Hosts):
		return fmt.Errorf("%s belongs to the cluster of %s: list those hosts too, or choose a new directory for another cluster", cfg.Dir, a.Hosts)
	}
	a.Hosts = cfg.Hosts
	return jsonFile(layoutFile, a.layout).replace(cfg.Dir)
}
