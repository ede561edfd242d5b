package clusterdir

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// hostsMin is the least number of servers that survives the loss of one.
const hostsMin = 3

// Host is a DNS name in lower case, or an IP address in its shortest form. It is safe in a path, a URL and a
// configuration file.
type Host string

// ParseHosts checks the hosts of a cluster.
func ParseHosts(names []string) ([]Host, error) {
	var hosts []Host
	for _, name := range names {
		host, err := parseHost(name)
		if err != nil {
			return nil, fmt.Errorf("host %q: %w", name, err)
		}
		if slices.Contains(hosts, host) {
			return nil, fmt.Errorf("host %q is given twice", name)
		}
		hosts = append(hosts, host)
		if host.isLoopback() != hosts[0].isLoopback() {
			return nil, fmt.Errorf("%s and %s cannot reach each other: use loopback addresses for all hosts or for none", hosts[0], host)
		}
	}
	if len(hosts) < hostsMin {
		return nil, fmt.Errorf("expected at least %d hosts, got %d: fewer servers cannot survive the loss of one", hostsMin, len(hosts))
	}
	return hosts, nil
}

var (
	dnsName = regexp.MustCompile(`^([a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?\.)*[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)
	// A name that ends in a number is a mistyped address.
	endsInNumber = regexp.MustCompile(`(^|\.)\d+$`)
)

const dnsNameMax = 253

func parseHost(name string) (Host, error) {
	if ip, err := netip.ParseAddr(name); err == nil {
		ip = ip.Unmap()
		unicast := ip.IsGlobalUnicast() || ip.IsLoopback() // includes private addresses
		if !unicast || ip.Zone() != "" {
			return "", errors.New("expected an address at which the other hosts reach this one")
		}
		return Host(ip.String()), nil
	}
	lower := strings.ToLower(name)
	switch {
	case strings.Contains(name, ","):
		return "", errors.New("separate the hosts by spaces")
	case strings.ContainsAny(name, ":/@"):
		return "", errors.New("expected a DNS name or an IP address, without a scheme, a user or a port")
	case endsInNumber.MatchString(name):
		return "", errors.New("not a valid IP address")
	case len(name) > dnsNameMax || !dnsName.MatchString(name):
		return "", errors.New("expected an IP address, or a DNS name of ASCII letters, digits, hyphens and dots, such as n1.example.com")
	case lower == "localhost":
		return "", errors.New("for a trial on one machine, use 127.0.0.1, 127.0.0.2 and 127.0.0.3")
	case slices.Contains([]string{authorityFolder, clientsFolder, NodeFolder, OperatorFolder}, lower):
		return "", errors.New("another folder of the cluster has that name: use the host's full name or its address")
	}
	return Host(lower), nil
}

// Folder returns the name of the host's folder, server and node. It has no colon, which scp would misread.
func (h Host) Folder() string { return strings.ReplaceAll(string(h), ":", "_") }

// ip returns nil for a DNS name.
func (h Host) ip() net.IP { return net.ParseIP(string(h)) }

func (h Host) isLoopback() bool { return h.ip().IsLoopback() }

// address returns where others reach a port of the host.
func (h Host) address(port string) string { return net.JoinHostPort(string(h), port) }

// listen returns the address on which to serve a port. A machine may not own the address by which others know
// it, so it listens on a generic one. Only loopback hosts use their own, because they share a machine.
func (h Host) listen(generic, port string) string {
	if h.isLoopback() {
		return h.address(port)
	}
	return net.JoinHostPort(generic, port)
}
