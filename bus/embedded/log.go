package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"golang.org/x/time/rate"
)

// logger forwards the server's log to slog. Its notices, a dozen at every start, rarely matter, so they go to
// the debug level.
type logger struct {
	log    *slog.Logger
	fatal  chan string // capacity 1; see Fatalf
	broken chan string // capacity 1; see Errorf
	slow   rate.Sometimes
}

func (l *logger) Warnf(format string, v ...any)  { l.log.Warn(logMessage, text(format, v)) }
func (l *logger) Debugf(format string, v ...any) { l.log.Debug(logMessage, text(format, v)) }
func (l *logger) Tracef(format string, v ...any) { l.log.Debug(logMessage, text(format, v)) }

// Noticef also receives the reports of disconnected slow consumers. It raises those to warnings, with a rate
// limit, since there may be very many.
func (l *logger) Noticef(format string, v ...any) {
	t, level := text(format, v), slog.LevelDebug
	if strings.Contains(t.Value.String(), "Slow Consumer Detected") {
		l.slow.Do(func() { level = slog.LevelWarn })
	}
	l.log.Log(context.Background(), level, logMessage, t)
}

// Errorf also receives the only sign that a stream accepts no more writes or that JetStream is disabled, as
// after a full disk or a lack of file descriptors. The server then runs on without them until it is
// restarted. [TestBrokenStorage] pins the wording.
func (l *logger) Errorf(format string, v ...any) {
	t := text(format, v)
	l.log.Error(logMessage, t)
	words := strings.ToLower(t.Value.String())
	if strings.Contains(words, "critical write error") || strings.Contains(words, "will be disabled") {
		trySend(l.broken, t.Value.String())
	}
}

func trySend(of chan<- string, what string) {
	select {
	case of <- what:
	default:
	}
}

// Fatalf is called when the server fails to start. The server does not exit, so the error is passed to the
// goroutine that waits for it.
func (l *logger) Fatalf(format string, v ...any) {
	t := text(format, v)
	l.log.Error(logMessage, t)
	trySend(l.fatal, t.Value.String())
}

const logMessage = "nats-server"

func text(format string, v []any) slog.Attr {
	return slog.String("text", fmt.Sprintf(format, v...))
}
