package fcm

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// errorReply is the body of a failed request.
type errorReply struct {
	Error struct {
		Status  string `json:"status"`
		Details []struct {
			ErrorCode       string `json:"errorCode"`
			FieldViolations []struct {
				Field string `json:"field"`
			} `json:"fieldViolations"`
		} `json:"details"`
	} `json:"error"`
}

func classify(response *outbound.Response, names outbound.FieldNames, result *preset.Result) {
	outbound.BlockWrongEndpoint(response, nil, result)
	// FCM gives the same response for the project's quota and for one device's.
	if result.PerAddress = result.Outcome == preset.Throttled; result.PerAddress && result.RetryAfter == 0 {
		result.RetryAfter = time.Minute // the quota's window
	}
	var reply errorReply
	if result.Outcome == preset.Delivered || json.Unmarshal(response.Body, &reply) != nil {
		return
	}
	var code, field string
	for _, detail := range reply.Error.Details {
		code = cmp.Or(code, detail.ErrorCode)
		for _, violation := range detail.FieldViolations {
			field = cmp.Or(field, names.Path(strings.TrimPrefix(violation.Field, "message.")))
		}
	}
	result.Err = outbound.Refusal(cmp.Or(code, reply.Error.Status), field)
	switch code {
	// These come with 404, 403 and 401, but concern one device or platform.
	case "UNREGISTERED", "SENDER_ID_MISMATCH", "THIRD_PARTY_AUTH_ERROR":
		result.Outcome, result.Unregistered = preset.Rejected, code == "UNREGISTERED"
	}
}
