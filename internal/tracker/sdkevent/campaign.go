package sdkevent

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"

	"github.com/usher-audiences/usher/internal/base/percent"
	"github.com/usher-audiences/usher/rules"
)

// FillCampaign sets a missing or empty context.campaign from the page's URL. It adds nothing that would put
// the event over its size limit.
func (e *Event) FillCampaign() {
	if !e.lacksCampaign() || e.context.size()+len(e.properties) > rules.EventMax {
		return
	}
	if marker := []byte("utm"); !e.context.contains(marker) && !bytes.Contains(e.properties, marker) {
		return
	}
	campaign := e.pageCampaign()
	if len(campaign) == 0 {
		return
	}
	text, _ := json.Marshal(campaign) // cannot fail for strings
	sent := e.context
	e.context.set("campaign", text)
	if e.size() > rules.EventMax {
		e.context = sent
	}
}

// lacksCampaign reports whether the context has room for a campaign, and none yet.
func (e *Event) lacksCampaign() bool {
	if e.context.isWrongType() {
		return false
	}
	return len(bytes.Trim(e.context.get("campaign"), "{} \t\r\n")) == 0
}

// pageCampaign reads the campaign where a session's entry reads its page. The url among the properties of other calls
// may be that of a link.
func (e *Event) pageCampaign() map[string]string {
	if e.is("page") {
		if campaign := campaignOfPage(e.properties); len(campaign) > 0 {
			return campaign
		}
	}
	return campaignOfPage(e.context.get("page"))
}

// campaignOfPage tries search first, because url may be the page's canonical one.
func campaignOfPage(page []byte) map[string]string {
	search, _ := textOf(lookup(page, "search"))
	if campaign := CampaignOf(strings.TrimPrefix(search, "?")); len(campaign) > 0 {
		return campaign
	}
	url, _ := textOf(lookup(page, "url"))
	url, _, _ = strings.Cut(url, "#")
	_, query, _ := strings.Cut(url, "?")
	return CampaignOf(query)
}

// CampaignOf returns the members of context.campaign that a URL's query has. Of a repeated parameter, the first
// counts. Browsers send queries that Go's parser refuses, so it accepts any text.
func CampaignOf(query string) map[string]string {
	campaign := make(map[string]string)
	for parameter := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		member := campaignMember(unescape(name))
		if _, repeated := campaign[member]; member != "" && !repeated {
			campaign[member] = unescape(value)
		}
	}
	maps.DeleteFunc(campaign, func(_, value string) bool { return value == "" })
	return campaign
}

func campaignMember(parameter string) string {
	switch parameter {
	case "utm_campaign":
		return "name"
	case "utm_source", "utm_medium", "utm_term", "utm_content":
		return strings.TrimPrefix(parameter, "utm_")
	}
	return ""
}

// unescape decodes a part of a query, in which a plus sign stands for a space.
func unescape(text string) string { return percent.Decode(strings.ReplaceAll(text, "+", " ")) }
