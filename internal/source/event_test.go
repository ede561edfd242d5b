package source

import "testing"

func TestEventColumns(t *testing.T) {
	t.Parallel()
	const call = `{"userId":"u","event":"A","timestamp":1,"properties":{"a":1}}`
	named := EventColumns{UserID: "customer", Timestamp: "placed_at", MessageID: "number", Name: "Order"}
	for _, c := range []struct {
		columns   EventColumns
		row, want string // want is empty for an error
	}{
		{row: call, want: call},
		{row: `{"userId":"u","event":"A","timestamp":1,"properties":{"a":1},"total":5}`, want: `{"event":"A","properties":{"a":1,"total":5},"timestamp":1,"type":"track","userId":"u"}`},
		{row: `{"USER_ID":12345678901234567890,"event":"A","context":"web"}`, want: `{"event":"A","properties":{"context":"web"},"type":"track","userId":"12345678901234567890"}`},
		{row: `{"user_id":1042.0,"event":"A"}`, want: `{"event":"A","type":"track","userId":1042.0}`},
		{named, `{"Customer":"c","user_id":"clerk","placed_at":null,"timestamp":2,"number":7,"type":"group"}`,
			`{"event":"Order","messageId":7,"properties":{"number":7,"timestamp":2,"type":"group","user_id":"clerk"},"type":"track","userId":"c"}`},
		{row: `{"user_id":"u","timestamp":"2027-01-31"}`, want: `{"timestamp":"2027-01-31T00:00:00Z","type":"track","userId":"u"}`},
		{row: `{"user_id":"u","timestamp":"2027-02-31"}`, want: `{"timestamp":"2027-02-31","type":"track","userId":"u"}`},
		{row: `{"user_id":"u","timestamp":"1800000000"}`, want: `{"timestamp":"1800000000","type":"track","userId":"u"}`},
		{row: `{"user_id":"u","event_timestamp":1800000000123456}`, want: `{"timestamp":"2027-01-15T08:00:00.123456Z","type":"track","userId":"u"}`},
		{named, call, ""},
	} {
		if got, err := c.columns.Line([]byte(c.row)); string(got) != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s:\n got %s, %v\nwant %s", c.row, got, err, c.want)
		}
	}
}
