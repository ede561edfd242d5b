package main

import (
	"path/filepath"
	"testing"
)

func TestSyncWarnsOfValuesAndAddressesThatNothingReads(t *testing.T) {
	t.Parallel()
	files := tableFiles(t, []string{"id;opted_out;newsletter;sms;tier;note;Mobile", "a;false;SUBSCRIBED;on;gold;x;+14155550101", "b;unsure;true;off;false;y;"})
	in := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(files[0]))
	in.steps(t, step{words("apply " + write(t, "a.yaml", `
- {consent: newsletter}
- {consent: sms, granted: ["on"], withdrawn: ["off"]}
- {channel: texts, url: "http://127.0.0.1:1/", address: {trait: mobile}, consent: sms}
- {audience: wanted, when: {all: [{trait: opted_out, neq: true}, {trait: note, exists: true}, {trait: tier, in: [false, gold]}]}}
- {sync: crm, directory: exports, path: a.csv, key: id}`)), exitOK, ``})
	const warning = `column "Mobile" does not set the trait "mobile", [^;]*; column "newsletter" has "SUBSCRIBED", which neither grants [^;]*; ` +
		`column "opted_out" has "unsure", which conditions read as neither true nor false[^;\n]*\n`
	for _, path := range files {
		in.steps(t, step{words("sync --state " + t.TempDir() + " " + path + " --key id --dry-run"), exitOK, warning})
	}
	in.steps(t, step{words("schedules preview crm"), exitOK, warning}, step{words("schedules run crm"), exitOK, warning})
}

func TestSyncAdvisesTypesForLocalTimesAndQuotedLists(t *testing.T) {
	t.Parallel()
	path := write(t, "a.csv", "id;visit;tags\na;1/31/2027 9:30;{vip,new}\n")
	in := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(path))
	in.steps(t, step{words("apply " + write(t, "a.yaml", `
- {audience: soon, when: {trait: visit, within_next: 2h, tz: America/Phoenix}}
- {audience: vip, when: {trait: tags, includes: vip}}
- {model: show, id: show_id}
- {audience: booked, when: {model: show, id: {trait: show_id}, where: {visit: {within_next: 2h, tz: America/Phoenix}}}}
- {sync: shows, model: show, directory: exports, path: a.csv, key: id, types: {visit: date-mdy, tags: list}}
- {sync: crm, directory: exports, path: a.csv, key: id, types: {visit: date-mdy, tags: list}}`)), exitOK, ``})
	const (
		advice = `(?s)tags: list-quoted.*if these are local times, not UTC, declare --column-type visit=local-mdy`
		values = `"tags":\["vip","new"\],"visit":"2027-01-31T09:30:00"`
	)
	advised := write(t, "b.yaml", "{sync: shows, model: show, directory: exports, path: a.csv, key: id, "+
		"types: {visit: local-mdy, tags: list-quoted}}")
	sync := "sync --state " + t.TempDir() + " " + path + " --key id --column-type visit=date-mdy,tags=list"
	in.steps(t,
		step{words(sync + " --dry-run"), exitOK, advice},
		step{words("schedules preview crm"), exitOK, advice},
		step{words("schedules run crm"), exitOK, `tags: list-quoted`},
		step{words("schedules preview shows"), exitOK, advice},
		step{words("schedules preview " + advised), exitOK, values},
	)
}
