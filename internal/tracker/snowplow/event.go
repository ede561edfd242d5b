package snowplow

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"

	"github.com/usher-audiences/usher/rules/membership"
)

// noDevice is the device id of an app or page that tracks anonymously.
const noDevice = "00000000-0000-0000-0000-000000000000"

// RejectedPrefix begins the type of a call that stands for an invalid event.
const RejectedPrefix = "Snowplow: "

// event is one event of a tracker.
type event struct {
	fields   object
	entities []described
	schema   string // of a self-describing event, once it is read
	values   int    // at least as many as have been decoded
}

// call is a call as an SDK of Segment would send it.
type call struct {
	Type        string `json:"type"`
	Event       string `json:"event,omitempty"`
	UserID      string `json:"userId,omitempty"`
	AnonymousID string `json:"anonymousId,omitempty"`
	PreviousID  string `json:"previousId,omitempty"`
	MessageID   string `json:"messageId,omitempty"`
	Timestamp   string `json:"timestamp,omitempty"`
	SentAt      string `json:"sentAt,omitempty"`
	Properties  object `json:"properties,omitempty"`

	Context jsontext.Value `json:"context,omitempty"`
}

func track(name string, properties object) []call {
	return []call{{Type: "track", Event: name, Properties: properties}}
}

func (e *event) text(field string) string { return textOf(e.fields[field]) }

// number returns a field as a number if it is one. The protocol sends every value as text.
func (e *event) number(field string) any {
	text := e.text(field)
	var n number
	if jsonv1.Unmarshal([]byte(text), &n) != nil || n == "" {
		return text
	}
	return n
}

// time returns a field of Unix milliseconds in RFC 3339. Other text is left for the decoder to reject.
func (e *event) time(field string) string {
	ms, err := strconv.ParseInt(e.text(field), 10, 64)
	if err != nil || ms < 0 || ms > membership.TimeMax {
		return e.text(field)
	}
	return membership.FormatTime(ms)
}

// device returns the id of the browser, or of the app's installation.
func (e *event) device() string {
	id := cmp.Or(e.text("duid"), textOf(e.entity(coreVendor + "/client_session")["userId"]))
	if id == noDevice {
		return ""
	}
	return id
}

// isAnonymous reports whether a page or app has left out all ids, as it does for a visitor who has not consented.
// A server's event without ids is a mistake, and is rejected like any other.
func (e *event) isAnonymous() bool {
	onDevice := e.text("p") == "web" || e.text("p") == "mob"
	return onDevice && e.text("uid") == "" && e.device() == ""
}

// stamp sets a call's ids and times.
func (e *event) stamp(c *call) {
	c.UserID = e.text("uid")
	c.AnonymousID = e.device()
	if c.UserID != "" {
		c.PreviousID = c.AnonymousID
	}
	c.MessageID = e.text("eid")
	c.Timestamp = e.time("ttm") // the sender vouches for it, so it gets no sentAt to be corrected by
	if c.Timestamp == "" {
		c.Timestamp = e.time("dtm")
		c.SentAt = e.time("stm")
	}
}

// rejected returns the call that stands for an invalid event. It has the ids, so that an erasure finds it. Its
// type has the reason, because a node's rejection quotes the start of that.
func (e *event) rejected(why *membership.Rejection) *call {
	c := &call{Type: RejectedPrefix + why.Detail, Properties: object{"error": why.Detail}}
	e.stamp(c)
	return c
}

// calls returns the type, name and properties of each call that the event becomes.
func (e *event) calls() ([]call, *membership.Rejection) {
	switch kind := e.text("e"); kind {
	case "pv":
		return []call{{Type: "page", Properties: e.page()}}, nil
	case "pp":
		return track("page_ping", e.page()), nil
	case "se":
		if e.text("se_ac") == "" {
			return nil, invalid("a structured event needs an action, se_ac")
		}
		return track(e.text("se_ac"), present(object{
			"category": e.text("se_ca"), "label": e.text("se_la"), "property": e.text("se_pr"), "value": e.number("se_va"),
		})), nil
	case "ue":
		return e.selfDescribing()
	case "tr":
		return e.classicOrder(), nil
	case "ti":
		return e.classicOrderItem(), nil
	default:
		detail := fmt.Sprintf("e is %.40q, and not one of pv, pp, se, ue, tr and ti", kind)
		return nil, &membership.Rejection{Reason: membership.ReasonUnknownType, Detail: detail}
	}
}

func (e *event) selfDescribing() ([]call, *membership.Rejection) {
	content, field, why := e.embedded("ue_pr", "ue_px")
	if why != nil {
		return nil, why
	}
	if field == "" {
		return nil, invalid("a self-describing event needs ue_pr or ue_px")
	}
	d, why := describe(content, field)
	if why != nil {
		return nil, why
	}
	e.schema = d.schema
	switch d.kind {
	case shopVendor + "/snowplow_ecommerce_action":
		return e.shopAction(d), nil
	case coreVendor + "/add_to_cart":
		return track(productAdded, classicProduct(d.data)), nil
	case coreVendor + "/remove_from_cart":
		return track(productRemoved, classicProduct(d.data)), nil
	case coreVendor + "/screen_view", mobileVendor + "/screen_view":
		return []call{{Type: "screen", Properties: d.data}}, nil
	default:
		return track(d.name, d.data), nil
	}
}

// context returns the context of the event's calls. Call it after [event.calls], which takes the entities that
// become properties.
func (e *event) context() object {
	own := e.take(ownContext)
	app := e.entity(mobileVendor + "/application")
	context := present(object{
		"page":      e.page(),
		"campaign":  e.campaign(),
		"sessionId": cmp.Or(e.text("sid"), textOf(e.entity(coreVendor + "/client_session")["sessionId"])),
		"locale":    e.text("lang"),
		"timezone":  e.text("tz"),
		"userAgent": e.text("ua"),
		"ip":        e.text("ip"),
		"platform":  e.text("p"),
		"app":       present(object{"name": e.text("aid"), "version": app["version"], "build": app["build"]}),
		"library":   present(object{"name": "snowplow", "version": e.text("tv")}),
		"schema":    e.schema,
		"entities":  e.entitiesByName(),
	})
	for _, members := range own {
		maps.Copy(context, members)
	}
	return context
}
