package nodeconfig_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
)

// An embedded node syncs traits from a CSV file, and sends an audience to a CRM.
func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	received := make(chan string, 16)
	crm := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var t usher.Transition
		if err := json.NewDecoder(r.Body).Decode(&t); err == nil {
			received <- fmt.Sprint(t.Key, " ", t.Type, " ", t.Audience, "; ", r.Header.Get("Authorization"))
		}
	}))
	defer crm.Close()
	data, err := os.MkdirTemp("", "usher")
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(data) }()

	config := node.Config{Server: embedded.Config{Data: data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2}}
	err = nodeconfig.Options{
		Paths: []string{"testdata/definitions"},
		Files: map[string][]byte{"crm.yaml": []byte(`
destination: crm
audience: paying
url: ` + crm.URL + `
headers:
  Authorization: Bearer ${CRM_TOKEN}
`)},
		DestinationSecrets:      []string{"CRM_TOKEN=" + crm.URL},
		DestinationAllowPrivate: []string{crm.URL},
		SyncDirectories:         []string{"exports=testdata/exports"},
		Env:                     func(name string) (string, bool) { return "example-token", name == "CRM_TOKEN" }, // or os.LookupEnv
	}.Apply(&config)
	if err != nil {
		log.Fatal(err)
	}
	n, err := node.Start(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	select {
	case request := <-received:
		fmt.Println(request)
	case <-ctx.Done():
	}
	if err := n.Stop(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: ann entered paying; Bearer example-token
}
