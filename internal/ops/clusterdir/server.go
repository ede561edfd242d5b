package clusterdir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/internal/base/filelock"
	"github.com/usher-audiences/usher/internal/broker/storedir"
)

// ErrNoServer is wrapped by the error for a folder that is not a host's.
var ErrNoServer = errors.New("has no " + serverFile)

// ErrConfiguration is wrapped by the error for a server's configuration that is invalid, or names an unreadable file.
var ErrConfiguration = errors.New("NATS configuration")

// listenMax bounds the wait for a server's ports, which open after it has recovered its streams.
const listenMax = time.Minute

// lockFile keeps a second server out of a store directory.
const lockFile = "nats.lock"

// Server is a running NATS server.
type Server struct {
	server *server.Server
	lock   *filelock.File
}

// CheckHostFolder returns an error unless a folder has a server's configuration.
func CheckHostFolder(folder string) error {
	if _, err := os.Stat(folder); err != nil {
		return err
	}
	_, err := os.Stat(filepath.Join(folder, serverFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w", folder, ErrNoServer)
	}
	return err
}

// StartServer starts the server of a host's folder, and does not wait for the other hosts. As in nats-server,
// the log goes to standard error, and a fatal error such as a port in use ends the process. Renewals of the
// certificates go to log.
//
// It briefly changes the working directory, so nothing else may run meanwhile.
func StartServer(folder string, log *slog.Logger) (*Server, error) {
	options, err := readOptions(folder, log)
	if err != nil {
		return nil, fmt.Errorf("%w in %s: %w", ErrConfiguration, folder, err)
	}
	options.NoSigs = true
	options.Logtime = true // the default of nats-server
	if err := storedir.Check(options.StoreDir, lockFile); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(options.StoreDir, folderMode); err != nil {
		return nil, err
	}
	lock, err := filelock.Open(filepath.Join(options.StoreDir, lockFile), errors.New("the server of this folder is already running"))
	if err != nil {
		return nil, err
	}
	storedir.Repair(options.StoreDir, log)
	s, err := server.NewServer(options)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	s.ConfigureLogger()
	s.Start()
	started := &Server{server: s, lock: lock}
	if !s.ReadyForConnections(listenMax) {
		return nil, errors.Join(errors.New("the NATS server does not accept connections: see its log"), started.Stop())
	}
	return started, nil
}

// readOptions reads the configuration from inside its folder, because the server resolves paths against the
// working directory.
func readOptions(folder string, log *slog.Logger) (options *server.Options, err error) {
	before, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	if err := os.Chdir(folder); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.Chdir(before)) }()
	if options, err = server.ProcessConfigFile(serverFile); err != nil {
		return nil, err
	}
	if err := followRenewals(options, log); err != nil {
		return nil, err
	}
	if options.ConfigFile, err = filepath.Abs(serverFile); err != nil {
		return nil, err
	}
	options.StoreDir, err = filepath.Abs(options.StoreDir)
	return options, err
}

// Stop stops the server, and waits until its files are closed.
func (s *Server) Stop() error {
	s.server.Shutdown()
	s.server.WaitForShutdown()
	return s.lock.Close()
}
