package clusterdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ErrTooFewHosts is wrapped by the error for a removal after which the cluster would survive no failure.
var ErrTooFewHosts = errors.New("too few hosts would remain")

// These match the lists of servers that Init writes.
var (
	urlList   = listOf(`tls://[^\s,"']+:` + clientPort + `\b`)
	routeList = listOf(`"nats://usher:\w+@[^"]+:` + routePort + `"`)
)

func listOf(element string) *regexp.Regexp {
	return regexp.MustCompile(element + `(,\s*` + element + `)*`)
}

// Removal drops a host from a cluster's directory.
type Removal struct {
	Host Host
	// Known says whether the directory lists the host, or has its folder.
	Known     bool
	Remaining []Host
	// Node and System reach the remaining servers.
	Node, System Login

	dir   string
	after *authority
}

// Login is what a NATS user needs to connect.
type Login struct {
	URLs, User, Password      string
	CAFile, CertFile, KeyFile string
}

// PlanRemoval changes nothing. The host need not be listed, since an earlier removal or [Init] may have dropped it.
func PlanRemoval(dir, name string) (*Removal, error) {
	host, err := parseHost(name)
	if err != nil {
		return nil, fmt.Errorf("host %q: %w", name, err)
	}
	a, err := openAuthority(dir)
	if err != nil {
		return nil, err
	}
	known := slices.Contains(a.Hosts, host) || CheckHostFolder(filepath.Join(dir, host.Folder())) == nil
	a.Hosts = slices.DeleteFunc(a.Hosts, func(h Host) bool { return h == host })
	if len(a.Hosts) < hostsMin {
		return nil, fmt.Errorf("%w: %d servers cannot survive the loss of one", ErrTooFewHosts, len(a.Hosts))
	}
	r := &Removal{Host: host, Known: known, Remaining: a.Hosts, dir: dir, after: a}
	r.Node = r.login(NodeFolder, nodeUser, nodePassword)
	r.System = r.login(filepath.Join(clientsFolder, "system"), "system", systemPassword)
	return r, nil
}

func (r *Removal) login(folder, user, password string) Login {
	return Login{
		URLs:     r.after.urls(),
		User:     user,
		Password: r.after.Passwords[password],
		CAFile:   filepath.Join(r.dir, folder, caFile),
		CertFile: filepath.Join(r.dir, folder, certFile),
		KeyFile:  filepath.Join(r.dir, folder, keyFile),
	}
}

// Apply replaces each list of servers that has the host with the remaining ones, and returns the changed files.
// The host's own folder stays, because its server may still run there.
func (r *Removal) Apply() (changed []string, err error) {
	for _, f := range r.after.folders() {
		for _, name := range []string{filepath.Join(f.path, SettingsFile), filepath.Join(f.path, serverFile)} {
			text, err := os.ReadFile(filepath.Join(r.dir, name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil {
				return changed, err
			}
			next := replaceList(string(text), urlList, "//"+r.Host.address(clientPort), r.after.urls())
			next = replaceList(next, routeList, "@"+r.Host.address(routePort), r.after.routes())
			if next == string(text) {
				continue
			}
			edited := file{name: name, text: []byte(next), mode: private}
			if err := edited.replace(r.dir); err != nil {
				return changed, err
			}
			changed = append(changed, name)
		}
	}
	return changed, jsonFile(layoutFile, r.after.layout).replace(r.dir)
}

func replaceList(text string, list *regexp.Regexp, containing, replacement string) string {
	return list.ReplaceAllStringFunc(text, func(found string) string {
		if strings.Contains(found, containing) {
			return replacement
		}
		return found
	})
}
