package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metrictest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

func TestCertificateMetricsFollowARenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn, events := new(connFlags), &gatewayFlags{prefix: "gateway-"}
		conn.tlsCert, conn.tlsKey = testcert.New(t)
		events.cert, events.key = testcert.New(t)
		metrics, err := newCertificateMetrics(conn, events)
		testutil.Must(t, err)
		testcert.Write(t, conn.tlsCert, conn.tlsKey, time.Now().Add(3*time.Hour))
		<-time.After(2 * time.Hour)
		testutil.Must(t, metrictest.CollectAndCompare(metrics, strings.NewReader(`
# HELP usher_certificate_remaining_seconds Time until the TLS certificate expires.
# TYPE usher_certificate_remaining_seconds gauge
usher_certificate_remaining_seconds{flag="gateway-https-cert"} -3600
usher_certificate_remaining_seconds{flag="tls-cert"} 3600
# HELP usher_certificate_validity_seconds Time for which the TLS certificate was issued.
# TYPE usher_certificate_validity_seconds gauge
usher_certificate_validity_seconds{flag="gateway-https-cert"} 7200
usher_certificate_validity_seconds{flag="tls-cert"} 14400
`)))
	})
}

// The units restart a service after any exit code but that of a wrong setting.
func TestOnlyAWrongSettingEndsTheRestarts(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"--tls-cert", os.DevNull, "--tls-key", os.DevNull},
		{"--http", "8081"},
	} {
		if code, _, stderr := usherRun(t, append([]string{"serve", "--data", t.TempDir()}, args...)...); code != exitUsage {
			t.Errorf("%v: got exit code %d, want %d\n%s", args, code, exitUsage, stderr)
		}
	}
	for err, want := range map[error]int{
		fmt.Errorf("partitions: %w", bus.ErrFixed): exitUsage,
		errors.New("the disk is full"):             exitFailed,
	} {
		if got := exitCode(explainStart(err, false)); got != want {
			t.Errorf("%v: got exit code %d, want %d", err, got, want)
		}
	}
}
