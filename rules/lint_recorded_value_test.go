package rules

import "testing"

func TestMissingFieldNamesTheGatewaysOption(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		`{session: device.type, eq: mobile}`:                         "usher keys update NAME --parse-user-agent",
		`{event: A, where: {context.os.name: iOS}}`:                  "--parse-user-agent",
		`{last: context.device.type, of: A, within: 1d, eq: mobile}`: "--parse-user-agent",
		`{context: location.country, eq: DE}`:                        "--country-header",
		`{event: A, where: {device.type: mobile}}`:                   "check the name",
	} {
		wantFinding(t, when, show(t, NewSightings(parseRule(t, when)), `"event":"A"`).Findings(), want)
	}
}
