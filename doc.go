// Package usher is the Go client for Usher. It publishes events, looks up
// memberships and delivers audience transitions in real time.
//
// # Publishing
//
// [Connect] to the installation's NATS server and publish Segment-spec events:
//
//	client, err := usher.Connect("nats://127.0.0.1:4222")
//	...
//	err = client.Publish(ctx, usher.Event{
//		Type:   usher.Track,
//		Event:  "Product Added",
//		UserID: "u_42",
//		Properties: map[string]any{"price": 120},
//	})
//
// Publish retries until the event is stored, for 30 s by default. Retries are deduplicated by
// [Event.MessageID]. For throughput, use [Client.PublishAsync], which does not wait, and [Client.Flush],
// which waits for all pending events.
//
// # Watching
//
// A [Transition] is one entry into, or exit from, an audience.
// [Client.Watch] delivers transitions as they are stored. With [WithMembers], a
// watcher receives the current members first, then every change without a gap.
//
//	w, err := client.Watch(ctx, "high-intent", usher.WithMembers())
//	...
//	for t, err := range w.All() {
//		...
//	}
//
// # Lookups
//
// [Client.IsMember], [Client.Count], [Client.MembersAfter], [Client.Profile] and [Client.Explain] query the
// running nodes. [Client.Members] and [Client.Memberships] read the stored transitions instead, and need only
// NATS. Events are evaluated asynchronously, so a lookup that directly follows Publish may not reflect the
// event yet. [Client.PublishAndProfile] and [WithConsistentLookups] wait for it. [Client.MemberSet] keeps an
// audience in memory, for checks without a request.
//
// # Guarantees
//
// Every transition is stored exactly once. A plain watcher gets at-most-once
// delivery over core NATS. With WithMembers it reads every transition that is
// still stored. Transitions are ordered per user and audience, not across
// audiences. N counts from 1, odd for entries and even for exits; a gap in N
// shows missed transitions.
//
// # Consuming
//
// [Client.Consume] creates a named durable consumer, which resumes after a
// restart:
//
//	err := client.Consume(ctx, "mailer", "big-cart", func(ctx context.Context, t usher.Transition) error {
//		return send(ctx, t)
//	})
//
// Delivery is at-least-once and ordered per user; deduplicate by
// [Transition.ID]. One replica is active at a time, with automatic failover.
// A failed call is retried with exponential backoff and then becomes a dead
// letter, which [Client.ConsumeParked] redrives.
//
// [Client.Work] shares the transitions among all replicas instead, still in order per user.
//
// # Tracing
//
// [WithPropagator] sends the trace context with each event, and
// [Transition.Context] restores it in consumers. By default no trace headers
// are written or read.
//
// The package connects only to NATS. It holds no state beyond its connection,
// and never evaluates audiences itself.
package usher
