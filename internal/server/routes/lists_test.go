package routes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/ushertest"
)

func TestUploadList(t *testing.T) {
	t.Parallel()
	in := ushertest.Start(t)
	in.Apply("audience: buyers\nwhen: {event: Bought}")
	m := &manager{t, in.Node, api.New(), auth.Edit}
	addControl(m.api, in.Node)
	const vip = "PUT /v1/lists/vip-1"

	m.expect("PUT /v1/lists/buyers", fields{"text": "ann"}, http.StatusConflict, "already_exists")
	m.expect(vip, fields{"text": "null\n"}, http.StatusUnprocessableEntity)
	m.expect(vip, fields{"text": "id\nann", "column": "user"}, http.StatusUnprocessableEntity)
	m.expect(vip, fields{"text": "ann\nnull", "dryRun": true}, http.StatusOK, `"ids":1`, `"bad":1`, `"replaces":false`)
	m.expect("GET /v1/definitions/vip-1", nil, http.StatusNotFound)

	m.expect(vip, fields{"text": "ann\nbob\nb.o b", "name": "VIP", "version": 0}, http.StatusOK, `"added":3`)
	for _, key := range []usher.UserKey{"ann", "bob", "b.o b"} {
		if entry := in.Await(usher.Entered, "vip-1", key); entry.Cause != usher.CauseTraits {
			t.Errorf("%s entered with the cause %s", key, entry.Cause)
		}
	}
	m.expect(vip, fields{"text": "ann", "version": 0}, http.StatusConflict)
	m.expect(vip, fields{"text": "plan;user\npro;bob\nfree;carl", "column": "user"}, http.StatusOK, `"added":1`, `"removed":2`, `"replaces":true`)
	in.Await(usher.Exited, "vip-1", "ann")
	in.Await(usher.Exited, "vip-1", "b.o b")
	in.Await(usher.Entered, "vip-1", "carl")

	// No wait between these two: the second must replace members that it cannot see yet.
	m.expect(vip, fields{"text": "bob\ndora"}, http.StatusOK)
	m.expect(vip, fields{"text": "bob"}, http.StatusOK)
	in.Await(usher.Exited, "vip-1", "carl")
	in.Await(usher.Exited, "vip-1", "dora")
	members, err := in.Client.Members(t.Context(), "vip-1")
	if err != nil || len(members) != 1 || members[0].Key != "bob" || members[0].N != 1 {
		t.Errorf("got %+v, %v; want bob, with his first entry", members, err)
	}

	var stored struct {
		Definition struct {
			Name   string
			Public *bool
			When   struct{ In []string }
		}
	}
	err = json.Unmarshal(m.expect("GET /v1/definitions/vip-1", nil, http.StatusOK), &stored)
	if d := stored.Definition; err != nil || d.Name != "VIP" || d.Public == nil || *d.Public || len(d.When.In) != 1 {
		t.Errorf("got %+v, %v; want a hidden audience named VIP, with one tag", d, err)
	}
	m.scope = auth.Admin
	m.expect("GET /v1/audit?action=lists", nil, http.StatusOK, "2 ids, 1 added, 2 removed", "!carl")
}

func TestUploadListCountsKnownUsers(t *testing.T) {
	t.Parallel()
	in := ushertest.Start(t)
	in.Apply("audience: leads\nwhen: {any: [{trait: lead, eq: true}, {event: Called}]}")
	m := &manager{t, in.Node, api.New(), auth.Admin}
	addControl(m.api, in.Node)
	for _, key := range []usher.UserKey{"ann", "gone"} {
		if err := in.Client.UpdateTraits(t.Context(), key, map[string]any{"lead": true}); err != nil {
			t.Fatal(err)
		}
		in.Await(usher.Entered, "leads", key)
	}
	if err := in.Client.Publish(t.Context(), usher.Event{Type: usher.Track, UserID: "bob", Event: "Called"}); err != nil {
		t.Fatal(err)
	}
	in.Await(usher.Entered, "leads", "bob")
	m.expect("POST /v1/erasures", fields{"keys": []string{"gone"}}, http.StatusOK)

	const vip = "PUT /v1/lists/vip"
	addresses := fields{"text": "ann@example.com\nbob@example.com"}
	m.expect(vip, addresses, http.StatusOK, `"checked":2`, `"known":0`, "known users: 0 of 2")
	in.Await(usher.Entered, "vip", "ann@example.com")
	in.Await(usher.Entered, "vip", "bob@example.com")
	m.expect(vip, addresses, http.StatusOK, `"known":0`) // the first upload has made no users
	m.expect(vip, fields{"text": "ann\ngone\nbob\ncarl"}, http.StatusOK,
		`"added":3`, `"checked":3`, `"known":2`, `"unknown":["carl"]`, `"erased":1`, `"row":2,"value":"gone"`, "!known users:")
	in.Await(usher.Exited, "vip", "ann@example.com")
	m.expect(vip, fields{"text": "ann@example.com", "dryRun": true}, http.StatusOK, `"known":0`)
}

func TestUploadListKeepsRenamedUser(t *testing.T) {
	t.Parallel()
	in := ushertest.Start(t)
	in.Apply("audience: done\nwhen: {trait: done, eq: true}")
	m := &manager{t, in.Node, api.New(), auth.Edit}
	addControl(m.api, in.Node)
	m.expect("PUT /v1/lists/vip", fields{"text": "old"}, http.StatusOK)
	in.Await(usher.Entered, "vip", "old")
	if err := in.Client.Publish(t.Context(), usher.Event{Type: usher.Alias, UserID: "new", PreviousID: "old"}); err != nil {
		t.Fatal(err)
	}
	in.Await(usher.Entered, "vip", "new")

	// The other IDs give the update of "old" time to reach "new" before the removals do.
	ids := []string{"old"}
	for i := range 2000 {
		ids = append(ids, "u"+strconv.Itoa(i))
	}
	m.expect("PUT /v1/lists/vip", fields{"text": strings.Join(ids, "\n")}, http.StatusOK)
	if err := in.Client.UpdateTraits(t.Context(), "old", map[string]any{"done": true}); err != nil {
		t.Fatal(err)
	}
	in.Await(usher.Entered, "done", "new")
	members, err := in.Client.Members(t.Context(), "vip")
	if err != nil || !slices.ContainsFunc(members, func(m usher.Transition) bool { return m.Key == "new" }) {
		t.Errorf("got %d members, %v; want the renamed user among them", len(members), err)
	}
}

func TestUploadListCountsTriggers(t *testing.T) {
	t.Parallel()
	in := ushertest.Start(t)
	m := &manager{t, in.Node, api.New(), auth.Edit}
	addControl(m.api, in.Node)
	m.expect("PUT /v1/lists/vip", fields{"text": "ann\nbob"}, http.StatusOK, "!triggers")
	in.Await(usher.Entered, "vip", "ann")
	in.Await(usher.Entered, "vip", "bob")
	text := "audience: others\nwhen: {audience: vip, is: not_member}\neveryone: true\n"
	text += "---\naudience: twice\nwhen: {none: [{audience: others}]}\n"
	text += "---\naudience: either\nwhen: {any: [{audience: vip}, {all: [{event: A}, {not: {audience: vip}}]}]}\n"
	for _, d := range [][]any{
		{"gift", "vip", "trigger"},
		{"sorry", "others", "trigger"},
		{"crm", "vip", "mirror"},
		{"negated-twice", "twice", "trigger"},
		{"both-ways", "either", "trigger"},
	} {
		text += fmt.Sprintf("---\ndestination: %s\naudience: %s\nmode: %s\nurl: http://127.0.0.1:1/\n", d...)
	}
	service := control.New(in.Node.Conn(), control.Config{Kinds: control.Kinds{catalog.Resource()}})
	documents, err := service.Kinds().Parse(map[string][]byte{"a.yaml": []byte(text)})
	if err == nil {
		_, err = service.Apply(t.Context(), control.Actor{}, &control.Request{Documents: documents})
	}
	if err != nil {
		t.Fatal(err)
	}
	m.expect("PUT /v1/lists/vip", fields{"text": "bob\ncarl\ndora", "dryRun": true}, http.StatusOK,
		`{"destination":"gift","audience":"vip","messages":2}`, `{"destination":"sorry","audience":"others","messages":1}`, "fires the trigger gift", "!crm",
		`"audience":"twice","messages":2`, `"audience":"either","messages":3`)
	m.expect("PUT /v1/lists/vip", fields{"text": "ann\nbob\ncarl", "dryRun": true}, http.StatusOK, "gift", "!sorry")
	m.expect("PUT /v1/lists/vip", fields{"text": "ann\nbob", "dryRun": true}, http.StatusOK, "!triggers")
}
