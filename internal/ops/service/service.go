// Package service has what a long-running command owes to whatever has started it: a service manager or a terminal.
package service

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// notifyMax bounds the wait for a service manager that does not read its socket.
	notifyMax = 30 * time.Second
	// closingMax is how long after its SIGHUP a closing terminal may still exist. An emulator signals the shell first.
	closingMax   = 5 * time.Second
	closingEvery = 50 * time.Millisecond
)

// NotifyReady tells systemd that a unit of Type=notify has started. socket is the value of NOTIFY_SOCKET.
func NotifyReady(socket string) error {
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // a datagram is sent by then
	if err := conn.SetWriteDeadline(time.Now().Add(notifyMax)); err != nil {
		return err
	}
	_, err = conn.Write([]byte("READY=1"))
	return err
}

// WatchHangUps keeps SIGHUP from ending the process, until stop is called. The signal has two senders: the hook of a
// certificate's renewal, and a terminal that closes. For the latter, it calls closed. Under nohup it does nothing.
func WatchHangUps(log *slog.Logger, closed func()) (stop func()) {
	if signal.Ignored(syscall.SIGHUP) {
		return func() {}
	}
	hadTerminal := hasTerminal()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
			}
			if hadTerminal && terminalCloses(ctx) {
				closed()
				return
			}
			log.Info("ignored SIGHUP: a renewed certificate is used without it, and other changes need a restart")
		}
	})
	return func() {
		cancel()
		watching.Wait()
		signal.Stop(signals)
	}
}

// terminalCloses reports whether the process loses its terminal within closingMax.
func terminalCloses(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, closingMax)
	defer cancel()
	for hasTerminal() {
		if retry.Sleep(ctx, closingEvery) != nil {
			return false
		}
	}
	return true
}

// hasTerminal reports whether the process has a controlling terminal, wherever its output is redirected.
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = terminal.Close() // nothing was written
	return true
}
