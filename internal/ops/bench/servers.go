package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/deploy"
)

// startServers starts one server or a cluster with the files of deploy/nats, on loopback.
func (s *system) startServers(count, partitions int) error {
	s.password = "p" + rand.Text() // the server would read a leading digit as a number
	config, mappingFile := "cluster.conf", "mapping.conf"
	if count == 1 {
		config, mappingFile = "single.conf", "single.conf"
	}
	if err := os.CopyFS(s.dir, deploy.Files); err != nil {
		return err
	}
	mappingFile = filepath.Join(s.dir, "nats", mappingFile)
	mapping, err := os.ReadFile(mappingFile)
	if err != nil {
		return err
	}
	mapping = regexp.MustCompile(`partition\(\d+,`).ReplaceAll(mapping, fmt.Appendf(nil, "partition(%d,", partitions))
	if err := os.WriteFile(mappingFile, mapping, 0o600); err != nil {
		return err
	}
	// Each server must know all route addresses at start. Each stays reserved until its server starts.
	var reserved []net.Listener
	var routes []string
	defer func() {
		for _, l := range reserved {
			_ = l.Close()
		}
	}()
	for range count {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		reserved, routes = append(reserved, l), append(routes, fmt.Sprintf(`"nats://usher:%s@%s"`, s.password, l.Addr()))
	}
	for i, l := range reserved {
		name, route := serverName(i), l.Addr().String()
		env := []string{
			"USHER_NATS_NAME=" + name, "USHER_NATS_STORE=" + name, "USHER_NATS_LISTEN=127.0.0.1:-1", "USHER_NATS_HTTP=127.0.0.1:0",
			"USHER_NATS_ROUTE_LISTEN=" + route, "USHER_NATS_ROUTE_ADVERTISE=" + route, "USHER_NATS_ROUTES=[" + strings.Join(routes, ", ") + "]",
		}
		for _, user := range []string{"NATS_ROUTE", "NODE", "PRODUCER", "SUBSCRIBER", "GATEWAY", "OPERATOR", "SYSTEM"} {
			env = append(env, "USHER_"+user+"_PASSWORD="+s.password)
		}
		_ = l.Close()
		p, err := s.spawn(&spec{Role: roleServer, Config: config}, env)
		if err != nil {
			return err
		}
		s.servers, s.urls = append(s.servers, p), append(s.urls, p.url)
	}
	return nil
}

// serverName is also the name of the server's directory.
func serverName(i int) string { return fmt.Sprintf("n%d", i+1) }

// startServer runs one server in a child.
func (c *child) startServer(context.Context) (func() status, error) {
	options, err := server.ProcessConfigFile(filepath.Join("nats", c.Config))
	if err != nil {
		return nil, err
	}
	options.NoSigs = true
	options.Port, options.HTTPPort = server.RANDOM_PORT, 0 // single.conf has the default ports
	s, err := server.NewServer(options)
	if err != nil {
		return nil, err
	}
	s.ConfigureLogger() // to standard error; a fatal error exits
	s.Start()
	if !s.ReadyForConnections(startMax) {
		return nil, errors.New("the server does not accept connections")
	}
	return func() status { return status{URL: s.ClientURL()} }, nil
}
