package usher_test

import (
	"context"
	"fmt"
	"log"

	"github.com/usher-audiences/usher"
)

// Publish one event and wait until it is stored. With a MessageID, it is safe to publish again after ErrNotStored.
func ExampleClient_Publish() {
	const definitions = "{attribute: orders, value: {event: Order Completed, within: 30d}}"
	client, stop := startExample(definitions, usher.WithConsistentLookups()) // or usher.Connect
	defer stop()
	ctx := context.Background()

	order := usher.Event{Event: "Order Completed", UserID: "u_42", MessageID: "order-17-completed"}
	for range 2 {
		if err := client.Publish(ctx, order); err != nil {
			log.Fatal(err)
		}
	}
	profile, err := client.Profile(ctx, "u_42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("orders:", profile.Values["orders"])
	// Output: orders: 1
}

// Publish many events, and wait once.
func ExampleClient_PublishAsync() {
	client, stop := startExample("{audience: cart, when: {event: Product Added, within: 1d}}") // or usher.Connect
	defer stop()
	ctx := context.Background()

	for i := range 100 {
		e := usher.Event{Event: "Product Added", AnonymousID: fmt.Sprint("a_", i)}
		if err := client.PublishAsync(ctx, e); err != nil {
			log.Fatal(err)
		}
	}
	if err := client.Flush(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("pending:", client.Pending())
	// Output: pending: 0
}

// Sign a guest in, and render the next page with their history.
func ExampleClient_PublishAndProfile() {
	client, stop := startExample("{audience: cart, when: {event: Product Added, within: 1d}}") // or usher.Connect
	defer stop()
	ctx := context.Background()

	if err := client.Publish(ctx, usher.Event{Event: "Product Added", AnonymousID: "a_7"}); err != nil {
		log.Fatal(err)
	}
	profile, err := client.PublishAndProfile(ctx, usher.Event{Type: usher.Identify, UserID: "u_42", AnonymousID: "a_7"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(profile.Memberships)
	// Output: [cart]
}

// Set a trait, and check a membership that depends on it.
func ExampleClient_IsMember() {
	const definitions = "{audience: paying, when: {trait: plan, eq: pro}}"
	client, stop := startExample(definitions, usher.WithConsistentLookups()) // or usher.Connect
	defer stop()
	ctx := context.Background()

	if err := client.UpdateTraits(ctx, "u_42", map[string]any{"plan": "pro"}); err != nil {
		log.Fatal(err)
	}
	member, err := client.IsMember(ctx, "paying", "u_42")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(member)
	// Output: true
}

// Follow an audience, starting with its current members.
func ExampleClient_Watch() {
	client, stop := startExample("{audience: cart, when: {event: Product Added, within: 1d}}") // or usher.Connect
	defer stop()
	ctx := context.Background()

	w, err := client.Watch(ctx, "cart", usher.WithMembers())
	if err != nil {
		log.Fatal(err)
	}
	defer w.Stop()
	if err := client.Publish(ctx, usher.Event{Event: "Product Added", UserID: "u_42"}); err != nil {
		log.Fatal(err)
	}
	t, err := w.Next(ctx) // or range over w.All()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Key, t.Type, t.Audience, t.Cause)
	// Output: u_42 entered cart session_start
}

// List a user's current audiences.
func ExampleClient_Memberships() {
	const definitions = "{audience: cart, when: {event: Product Added, within: 1d}}"
	client, stop := startExample(definitions, usher.WithConsistentLookups()) // or usher.Connect
	defer stop()
	ctx := context.Background()

	if err := client.Publish(ctx, usher.Event{Event: "Product Added", UserID: "u_42"}); err != nil {
		log.Fatal(err)
	}
	memberships, err := client.Memberships(ctx, "u_42")
	if err != nil {
		log.Fatal(err)
	}
	for _, m := range memberships {
		fmt.Println(m.Audience)
	}
	// Output: cart
}

// Keep an audience in memory, and check memberships without a request.
func ExampleClient_MemberSet() {
	client, stop := startExample("{audience: cart, when: {event: Product Added, within: 1d}}") // or usher.Connect
	defer stop()
	ctx := context.Background()

	if _, err := client.PublishAndProfile(ctx, usher.Event{Event: "Product Added", UserID: "u_42"}); err != nil {
		log.Fatal(err)
	}
	members, err := client.MemberSet(ctx, "cart")
	if err != nil {
		log.Fatal(err)
	}
	defer members.Stop()
	fmt.Println(members.Len(), members.Has("u_42"), members.Has("u_43"), members.Err())
	// Output: 1 true false <nil>
}

func ExampleEvent() {
	e := usher.Event{Event: "Product Added", UserID: "u_42", MessageID: "m_1", Properties: map[string]any{"price": 120}}
	key, err := e.Key()
	if err != nil {
		log.Fatal(err)
	}
	data, err := e.MarshalJSON()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(key)
	fmt.Println(string(data))
	// Output:
	// u_42
	// {"type":"track","event":"Product Added","userId":"u_42","messageId":"m_1","properties":{"price":120}}
}
