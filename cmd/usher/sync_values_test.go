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
