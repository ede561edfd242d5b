package routes

import (
	"testing"

	"github.com/usher-audiences/usher/internal/control/auth"
)

func TestEditorCanOnlyAddToTheRecordOfAnAddress(t *testing.T) {
	t.Parallel()
	m, channel := withChannel(t)
	const upload, change, search = "PUT /v1/lists/blocked", "POST /v1/suppressions", "POST /v1/suppressions/search"
	ann, bob, cy := fields{"addresses": []string{"ann@example.com"}}, fields{"addresses": []string{"bob@example.com"}}, fields{"addresses": []string{"cy@example.com"}}
	m.expect(upload, fields{"text": "ann@example.com", "byAddress": true}, 200, `"addresses":1`, `"bad":0`)
	m.expect(upload, fields{"text": "member"}, 200, "addresses of an earlier upload stay")
	m.expect("PUT /v1/lists/read", fields{"text": "member"}, 200)
	m.applyText(channel+"exclude: blocked\n---\n{audience: others, when: {not: {audience: read}}}\n---\n"+
		"{channel: sms, url: 'https://sms.invalid', address: {trait: phone}, consent: none, exclude: others}", 200)
	m.expect(upload, fields{"text": "ann@example.com", "byAddress": true}, 422, "would remove all 1 members")

	m.scope = auth.Edit
	m.expect(upload, fields{"text": "bob@example.com", "byAddress": true}, 200, `"removed":0`)
	m.expect(search, ann, 200, `"lists":["blocked"]`)
	m.expect(search, bob, 200, `"lists":["blocked"]`)
	m.scope = auth.Admin
	m.expect("PUT /v1/address-index", fields{"traits": []string{"email"}}, 200)
	m.scope = auth.Edit
	m.expect("PUT /v1/lists/read", fields{"text": "cy@example.com", "byAddress": true}, 403)
	m.expect(change, fields{"text": "cy@example.com\ncy", "dryRun": true}, 422, "row 2", "invalid_request")
	m.expect(change, fields{"text": "cy"}, 422, "row 1", "invalid_request")
	m.expect(search, cy, 200, `"records":[{}]`)
	m.expect(change, fields{"text": "cy\ncy@example.com\ndee"}, 422, "partly_stored", `"location":"row 3"`)
	m.expect(search, cy, 200, `"blockedAt"`)
	m.expect(change, cy, 200, `"addresses":1`)
	m.expect(change, fields{"text": "cy@example.com", "clear": true}, 403)
	m.expect(search, cy, 200, `"blockedAt"`)

	m.scope = auth.Admin
	m.expect(change, fields{"text": "cy@example.com\ncy", "clear": true}, 422, "nothing was changed")
	m.expect(change, fields{"text": "cy@example.com", "clear": true}, 200)
	m.expect(upload, fields{"text": "bob@example.com", "byAddress": true}, 200, `"removed":1`)
	m.expect(search, fields{"addresses": []string{"ann@example.com", "no address", "cy@example.com", "Bob@example.com"}}, 200, `"records":[{},{},{},{"lists":["blocked"]}]`)
}
