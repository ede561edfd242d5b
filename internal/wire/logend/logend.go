// Package logend declares the query by which a bulk writer learns whether lists of members reflect its messages.
package logend

import "github.com/usher-audiences/usher/bus/subject"

// Subject takes an empty object. A node waits briefly before it responds that a partition is behind.
const Subject = subject.AdminPrefix + "log-end"

// Response is the response on [Subject].
type Response struct {
	// Stored reports that every message that the logs had at the request has its transitions stored. A sweep's
	// do not count.
	Stored bool `json:"stored"`
}
