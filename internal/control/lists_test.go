package control

import (
	"context"
	"testing"
)

const listReference = "audience: stop\nwhen: {trait: list_stop, eq: uploaded}\n"

// listCopy returns a list's definition after the upload whose tag ends with a letter.
func listCopy(letter string) string {
	return "audience: stop\npublic: false\nwhen: {trait: list_stop, in: [uaaaaaaaaaaa" + letter + "]}\n"
}

func (f *fixture) upload(text, want string) {
	f.t.Helper()
	r := f.request(text)
	r.Upload = true
	f.expect(r, want)
}

func TestOnlyAnUploadChangesAListsCondition(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.refused(f.request(listReference), CodeInUse)
	f.upload(listCopy("a"), "stop added 1")
	f.upload(listCopy("b"), "stop changed 2")

	f.expect(f.request(listCopy("a")), "stop unchanged 2")
	f.expect(f.request(listReference), "stop unchanged 2")
	pruning := f.request(buyers)
	pruning.Prune = true
	f.expect(pruning, "buyers added 1", "stop unchanged 2")

	f.refused(f.request("audience: stop\nwhen: {event: Paid}\n"), CodeInUse)
	f.refused(f.request(listCopy("b")+"scope: account\n"), CodeInUse)
	f.refused(f.request(listReference+"name: Stop\n"), CodeInUse)

	f.expect(f.request(listCopy("a")+"name: Stop\n"), "stop changed 3")
	f.upload(listCopy("b")+"name: Stop\n", "stop unchanged 3")
	f.expect(&Request{Delete: []Ref{RefOf("stop")}}, "stop removed 3")
}

func TestUploadDuringADeployIsKept(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.upload(listCopy("a"), "stop added 1")
	deploy := f.request(buyers, listCopy("a"))
	deploy.Confirm = func(_ context.Context, plan *Plan) error {
		if len(plan.Concurrent) == 0 {
			f.upload(listCopy("b"), "stop changed 2")
		}
		return nil
	}
	f.expect(deploy, "buyers added 1", "stop unchanged 2")
}
