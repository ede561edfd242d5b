// Package ushertest starts a real Usher installation for a test: an in-process node with its own NATS server,
// on a free loopback port and in a temporary directory. Nothing is mocked, and everything is removed when the
// test ends.
//
//	func TestBigCart(t *testing.T) {
//		i := ushertest.Start(t)
//		i.Apply(`
//	audience: big-cart
//	when: {event: Product Added, where: {price: {gte: 100}}, within: session}
//	`)
//		added := usher.Event{Event: "Product Added", UserID: "u_7", Properties: map[string]any{"price": 250}}
//		if err := i.Client.Publish(t.Context(), added); err != nil {
//			t.Fatal(err)
//		}
//		i.Await(usher.Entered, "big-cart", "u_7")
//	}
//
// To test a handler, start it with [Installation.Work] or [Installation.Consume], publish, and wait for its effect:
// Await does not wait for handlers. If the code under test calls Consume itself, call [Installation.AwaitConsumer]
// before you publish. A watcher gets what happens after Watch has returned, so call that before you start its
// goroutine, or pass [usher.WithMembers].
//
// The installation runs in real time, so a timed transition takes its full duration. To test definitions in
// virtual time, give them test blocks and run `usher test`.
package ushertest
