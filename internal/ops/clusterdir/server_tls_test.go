package clusterdir

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

// These tests are not parallel, because reading the options changes the working directory.

func TestServerPresentsTheRenewedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newCluster(t)
		options, err := readOptions(filepath.Join(cfg.Dir, "10.0.0.2"), nil)
		testutil.Must(t, err)
		<-time.After(day)
		renewed, err := Renew(cfg.Dir, time.Now())
		testutil.Must(t, err)
		for port, config := range map[string]*tls.Config{"clients": options.TLSConfig, "routes": options.Cluster.TLSConfig} {
			if len(config.Certificates) > 0 {
				t.Fatalf("%s: got a fixed certificate, want none", port)
			}
			pair, err := config.GetCertificate(nil)
			testutil.Must(t, err)
			if got := pair.Leaf.NotAfter; !got.Equal(renewed.Expires) {
				t.Errorf("%s: got a certificate until %v, want %v", port, got, renewed.Expires)
			}
		}
	})
}

func TestMissingKeyIsAnErrorOfTheConfiguration(t *testing.T) {
	folder := filepath.Join(newCluster(t).Dir, "10.0.0.2")
	testutil.Must(t, os.Remove(filepath.Join(folder, keyFile)))
	if _, err := StartServer(folder, nil); !errors.Is(err, ErrConfiguration) {
		t.Errorf("got %v, want ErrConfiguration", err)
	}
}
