package usher_test

import (
	"context"
	"fmt"
	"log"

	"github.com/usher-audiences/usher"
)

// Share an audience's entries among the replicas of a service.
func ExampleClient_Work() {
	client, stop := startExample(`
audience: big-cart
when: {event: Product Added, where: {price: {gte: 100}}}
---
destination: mailer
audience: big-cart
to: workers
mode: trigger
`)
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	added := usher.Event{Event: "Product Added", UserID: "u_42", Properties: map[string]any{"price": 120}}
	if err := client.Publish(ctx, added); err != nil { // the group keeps the entry until a worker asks
		log.Fatal(err)
	}

	err := client.Work(ctx, "mailer", func(_ context.Context, t usher.Transition) error {
		fmt.Println("mail", t.Key) // with t.ID() as the idempotency key
		cancel()                   // a service keeps working
		return nil
	}, usher.WithWorkers(8))
	if err != nil {
		log.Fatal(err)
	}
	// Output: mail u_42
}

// Handle every transition in one replica, and resume after a restart.
func ExampleClient_Consume() {
	client, stop := startExample("audience: signed-up\nwhen: {event: Signed Up}")
	defer stop()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	signUp := func() { // a new consumer misses what happens before it is ready
		if err := client.Publish(ctx, usher.Event{Event: "Signed Up", UserID: "u_42"}); err != nil {
			log.Fatal(err)
		}
	}

	err := client.Consume(ctx, "crm", "signed-up", func(_ context.Context, t usher.Transition) error {
		fmt.Println(t.Key, t.Type, t.Audience)
		cancel() // a service keeps consuming
		return nil
	}, usher.WithReady(signUp))
	if err != nil {
		log.Fatal(err)
	}
	// Output: u_42 entered signed-up
}
