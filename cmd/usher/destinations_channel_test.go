package main

import "testing"

func TestPauseAChannel(t *testing.T) {
	t.Parallel()
	r := newDestinationRig(t)
	r.run(exitOK, "", "apply", write(t, "all.yaml", "audience: cart\nwhen: {event: Product Added}\n---\n"+
		"{channel: email, url: '"+r.receiver+"', address: {trait: email}, consent: none}\n---\n"+
		"{destination: push, audience: cart, channel: email}\n"))
	r.run(exitFailed, "no such channel", "destinations", "pause", "channel/missing")
	r.run(exitOK, "channel/email is paused", "destinations", "pause", "channel/email")

	exported := r.run(exitOK, "", "get", "channel/email")
	r.run(exitOK, "", "apply", write(t, "exported.yaml", exported+"description: edited\n"))
	r.run(exitOK, "channel email is paused", "destinations", "list")
	r.run(exitOK, "channel email is paused", "status")
	r.run(exitOK, "usher destinations resume channel/email", "doctor")
	r.run(exitOK, "channels.pause", "audit")
	r.run(exitOK, "push sends nothing while its channel is paused", "destinations", "resume", "push")

	r.run(exitOK, "", "destinations", "pause", "push")
	r.run(exitOK, "push has a pause of its own", "destinations", "resume", "channel/email")

	r.run(exitOK, "", "apply", "--yes", write(t, "paused.yaml", "audience: cart\nstatus: paused\nwhen: {event: Product Added}\n"))
	r.run(exitOK, "push: its audience is paused", "destinations", "resume", "push")
	r.run(exitOK, `"state":"paused"`, "destinations", "list", "--json")
	r.run(exitOK, "apply cart without `status: paused`", "doctor")
}
