package usher_test

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
)

// startExample starts a node with definitions in YAML, and connects to it. A program calls [usher.Connect] instead.
func startExample(definitions string, options ...usher.Option) (client *usher.Client, stop func()) {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	ctx := context.Background()
	kinds := control.Kinds{catalog.Resource()}
	documents, err := kinds.Parse(map[string][]byte{"example.yaml": []byte(definitions)})
	check(err)
	data, err := os.MkdirTemp("", "usher")
	check(err)
	n, err := node.Start(ctx, node.Config{
		Server:       embedded.Config{Data: data, Listen: "127.0.0.1:0"},
		Installation: bus.Installation{Partitions: 1},
		Kinds:        kinds,
		Documents:    documents,
	})
	check(err)
	check(n.AwaitReady(ctx))
	_, err = node.AwaitApplied(ctx, n.Conn().NATS(), 1)
	check(err)
	client, err = usher.Connect(n.URL(), options...)
	check(err)
	return client, func() {
		client.Close()
		check(errors.Join(n.Stop(ctx), os.RemoveAll(data)))
	}
}
