package embedded

import "testing"

func TestConnectionsMax(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		files, partitions int
		elsewhere         float64
		want              int
	}{
		{0, 16, 0, 0}, {0, 16, 0.5, 0}, {100, 16, 0, 16}, {300, 16, 0, 104}, {300, 16, 0.625, 39}, {1024, 64, 0, 636},
		{1 << 20, 64, 0, 65536}, {1 << 20, 64, 0.625, 65536},
	} {
		if got := connectionsMax(c.files, c.partitions, c.elsewhere); got != c.want {
			t.Errorf("%d files, %d partitions, %g of the connections elsewhere: got %d clients, want %d", c.files, c.partitions, c.elsewhere, got, c.want)
		}
	}
}

func TestBusyClientsGetTheDefaultPingTimeout(t *testing.T) {
	t.Parallel()
	options, err := (&Config{Listen: "127.0.0.1:0"}).options()
	if err != nil {
		t.Fatal(err)
	}
	if options.PingInterval != 0 || options.MaxPingsOut != 0 {
		t.Errorf("got %d pings every %v, want the server's defaults", options.MaxPingsOut, options.PingInterval)
	}
}
