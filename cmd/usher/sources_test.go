package main

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// tableFiles writes a table, whose cells are separated by semicolons, in every format. In all but Parquet, the
// first row is on line 2.
func tableFiles(t *testing.T, lines []string) (paths []string) {
	t.Helper()
	header, schema := strings.Split(lines[0], ";"), parquet.Group{}
	var objects []string
	var records []map[string]any
	for _, line := range lines[1:] {
		record := make(map[string]any)
		for i, cell := range strings.Split(line, ";") {
			schema[header[i]] = parquet.Optional(parquet.String())
			record[header[i]] = nil
			if cell != "" {
				record[header[i]] = cell
			}
		}
		object, err := json.Marshal(record)
		testutil.Must(t, err)
		records, objects = append(records, record), append(objects, string(object))
	}
	var columns, book bytes.Buffer
	testutil.Must(t, parquet.Write(&columns, records, parquet.NewSchema("row", schema)))
	const start, end = `<c t="inlineStr"><is><t>`, `</t></is></c>`
	text, archive := strings.Join(lines, "\n"), zip.NewWriter(&book)
	for name, content := range map[string]string{
		"xl/workbook.xml":            `<workbook><sheets><sheet name="a" id="a"/></sheets></workbook>`,
		"xl/_rels/workbook.xml.rels": `<Relationships><Relationship Id="a" Target="a.xml"/></Relationships>`,
		"xl/a.xml":                   "<sheetData><row>" + start + strings.NewReplacer(";", end+start, "\n", end+"</row><row>"+start).Replace(text) + end + "</row></sheetData>",
	} {
		part, err := archive.Create(name)
		testutil.Must(t, err)
		fmt.Fprint(part, content)
	}
	testutil.Must(t, archive.Close())
	return []string{
		write(t, "a.csv", text), write(t, "a.xlsx", book.String()), write(t, "a.parquet", columns.String()),
		write(t, "a.jsonl", "\n"+strings.Join(objects, "\n")), write(t, "a.json", "[\n"+strings.Join(objects, ",\n")+"]"),
	}
}

// messagesAbout returns the messages that name a file, as "LINE: TEXT" or "TEXT".
func messagesAbout(path, said string) (messages []string) {
	for _, m := range regexp.MustCompile(regexp.QuoteMeta(path)+`(?::(\d+))?: (?:invalid event: )?(.*)`).FindAllStringSubmatch(said, -1) {
		if line, err := strconv.Atoi(m[1]); err == nil {
			if strings.HasSuffix(path, ".parquet") {
				line++
			}
			m[2] = fmt.Sprintf("%d: %s", line, m[2])
		}
		messages = append(messages, m[2])
	}
	slices.Sort(messages)
	return messages
}

// sourceCase is a table with the columns user_id, event and timestamp, and further ones. @N is a day.
type sourceCase struct {
	name, columns string
	rows          []string
	flags         string
	syncs         bool     // each user has one row
	counted       int      // events of the name Paid, and updates
	messages      []string // their beginnings
}

func sourceCases() []sourceCase {
	local := []string{"a;Paid;@1;20;No;2027-01-30", "b;Paid;@2;1,200.00;Yes;31.01.2027"}
	shows := []string{"a;Paid;@1;77", "a;Paid;@2;77", "a;Paid;@3;77"}
	items := []string{"a;Paid;@1;A1;9001;Pot", "a;Paid;@1;A1;;Lid", "a;Paid;@2;A2;9002;Pot"}
	return []sourceCase{
		{"plain values", "mrr", []string{"a;Paid;@1;007", "b;Paid;@2;"}, "", true, 2, nil},
		{"local forms", "mrr;vip;renews", local, "", true, 2, []string{`3: column mrr: "1,200.00"`, `3: column renews: "31.01.2027"`, `column vip: "Yes"`}},
		{"declared types", "mrr;vip;renews", local, "--column-type MRR=number,vip=boolean,renews=date-dmy", true, 2, nil},
		{"a value of another type", "mrr", []string{"a;Paid;@3;1", "b;Paid;@1;2", "c;Paid;@2;much"}, "--column-type mrr=number", true, 2, []string{`4: column mrr: "much" is not`}},
		{"a changed key", "mrr", []string{"7.0;Paid;@1;1"}, "", true, 1, []string{`the key "7.0"`}},
		{"a changed entity id", "Team ID", []string{"a;Paid;@1;7.0"}, "", false, 1, []string{`the key "7.0"`}},
		{"a bad time", "mrr", []string{"a;Paid;@3;1", "b;Paid;@1;1", "c;Paid;soon;1"}, "", false, 2, []string{"4: bad_timestamp"}},
		{"type is a property", "type", []string{"a;Paid;@1;group", "b;Paid;@2;family"}, "", false, 2, []string{"3: column type"}},
		{"a copy", "event_id", []string{"a;Paid;@1;3", "a;Paid;@1;3"}, "", false, 1, nil},
		{"an id with two names", "event_id", []string{"a;Seen;@1;3", "a;Paid;@2;3", "a;Paid;@2;3"}, "", false, 1, []string{"3: an earlier row"}},
		{"an id with three times", "event_id", shows, "", false, 1, []string{"3: an earlier row"}},
		{"a confirmed id", "event_id", shows, "--id event_id", false, 1, nil},
		{"no id", "event_id", shows, "--id -", false, 3, nil},
		{"an id on the first item", "Name;Id;Product", items, "", false, 3, []string{"3: this row and an earlier one may be line items"}},
		{"joined items", "Name;Id;Product", items, "--items products --id name", false, 2, nil},
	}
}

func TestFormatsAndCommandsReadATableAlike(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	// Each of a user's first three events causes one entry. simulate warns only of columns that a rule reads.
	definitions := write(t, "a.yaml", `
- {entity: team, id: team_id, events: [Paid]}
- {audience: reads, when: {event: Refunded, where: {mrr: {gte: 1}, vip: true, renews: {within_next: 7d}}}}
- {audience: one, when: {event: Paid, within: lifetime}}
- {audience: two, when: {event: Paid, count: {gte: 2}, within: lifetime}}
- {audience: three, when: {event: Paid, count: {gte: 3}, within: lifetime}}`)
	mustRun(t, "apply", definitions, "--nats", in.url)
	for _, c := range sourceCases() {
		lines := []string{"user_id;event;timestamp;" + c.columns}
		for _, row := range c.rows {
			lines = append(lines, strings.Replace(row, "@", "2020-01-0", 1))
		}
		var first []string
		for _, path := range tableFiles(t, lines) {
			check := func(count func(out string) int, args ...string) {
				out, said := mustRun(t, append(args, strings.Fields(c.flags)...)...)
				messages := messagesAbout(path, said)
				if first == nil {
					first = messages
				}
				if got := count(out); got != c.counted || !slices.Equal(messages, first) || !slices.EqualFunc(messages, c.messages, strings.HasPrefix) {
					t.Errorf("%s: %s %s: got %d and %q, want %d and %q, worded as %q", c.name, args[0], path, got, messages, c.counted, c.messages, first)
				}
			}
			countLines := func(out string) int { return strings.Count(out, "\n") }
			check(countLines, "simulate", "--audiences", definitions, "--log", path, "--sort")
			check(func(out string) int {
				var report struct{ Usable int }
				testutil.Must(t, json.Unmarshal([]byte(out), &report))
				return report.Usable
			}, "import", path, "--dry-run", "--json", "--skip-invalid", "--nats", in.url)
			if c.syncs {
				check(countLines, "sync", path, "--key", "user_id", "--dry-run", "--state", t.TempDir(), "--nats", in.url)
			}
		}
	}
}

func TestSyncWarnsOfColumnsThatDefinitionsSpellDifferently(t *testing.T) {
	t.Parallel()
	files := tableFiles(t, []string{"id;Unsubscribed;E-Mail;Total;Seats", "a;true;a@example.com;1;2"})
	in := serveForTest(t, "--sync-directory", "exports="+filepath.Dir(files[0]))
	in.steps(t, step{words("find --index email"), exitOK, ``}, step{words("apply " + write(t, "a.yaml", `
- {entity: order, id: order_id, events: [Paid], owned: true}
- {audience: large, scope: order, when: {trait: seats, gte: 2}}
- {audience: waiting, when: {trait: tickets, some: {status: open}}}
- {audience: reachable, when: {all: [{event: Paid, where: {total: 1}}, {none: [{trait: unsubscribed, eq: true}]}]}}`)), exitOK, ``})
	const warning = `column "E-Mail" does not set the trait "email", and column "Unsubscribed" does not set the trait "unsubscribed", which`
	sync := func(args string) []string { return words("sync --state " + t.TempDir() + " " + args) }
	for _, path := range files {
		in.steps(t, step{sync(path + " --key id --dry-run"), exitOK, `(?s)"Unsubscribed":"true".*warning: ` + warning})
	}
	_, lists := syncedShop(t, "id,plan,mrr\na,pro,1\n", `{"customer_id":"a","Status":"open"}`)
	listed := begin(t, "", map[string]string{"SHOP": filepath.Dir(lists), "USHER_NATS": in.url}, sync(lists)...)
	listed.err.await(t, `warning: column "tickets.Status" does not set the trait "tickets.status"`)
	listed.end(t)
	const stored = "sync: crm\ndirectory: exports\npath: a.csv\nkey: id\n"
	in.steps(t,
		step{sync(files[0] + " --key id --columns unsubscribed,email --dry-run"), exitOK, `"unsubscribed":"true".*\n1 update marked`},
		step{sync(files[0] + " --key id --entity order --owner email --dry-run"), exitOK, `"owner":"a@example.com".*\nwarning: column "Seats" does not set the trait "seats", which`},
		step{words("apply " + write(t, "crm.yaml", stored)), exitOK, ``},
		step{words("schedules preview crm"), exitOK, warning},
		step{words("schedules run crm"), exitOK, warning},
	)
	if _, out, _ := usherRun(t, "doctor", "--nats", in.url); !strings.Contains(out, warning) {
		t.Errorf("doctor: got\n%s\nwant %s", out, warning)
	}
}
