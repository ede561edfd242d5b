package audience

import "fmt"

// Window says which occurrences count. Exactly one of these holds: Lifetime;
// Session with Last 0; Last > 0 without Session; Session and Last > 0 both;
// This is set.
type Window struct {
	Session  bool
	Last     Millis
	Lifetime bool
	// This counts from the start of the current day, week or month in Zone.
	This Period
	Zone TimeZone
}

// windowOf reads within; without it the window is the open session.
func (p *parser) windowOf(m parserMapping) Window {
	n := m.get("within")
	if n == nil {
		p.defaultWindows = append(p.defaultWindows, m.Place)
		return Window{Session: true}
	}
	if n.kind == parserString && (n.text == "session" || n.text == "lifetime") {
		return Window{Session: n.text == "session", Lifetime: n.text == "lifetime"}
	}
	if n.kind == parserMap {
		return p.windowMapping(n)
	}
	return Window{Last: p.windowDuration(n)}
}

// windowDuration reads the length of a window.
func (p *parser) windowDuration(n *parserNode) Millis {
	if n.kind == parserString {
		if period := periodMeant(n.text); period != "" {
			p.report(n.Place, fmt.Sprintf("within: %q is not a duration", n.text), fmt.Sprintf("for the current calendar %s, write within: {this: %[1]s}", period))
			return 0
		}
		if near := NearestWord(n.text, []string{"session", "lifetime"}); near != "" {
			p.unknown(n.Place, "window", n.text, []string{"session", "lifetime"})
			return 0
		}
	}
	return p.duration(n, "within")
}

// periodMeant returns the calendar period that text such as "today" or "this week" names.
func periodMeant(text string) string {
	switch text {
	case "today", "this day":
		return "day"
	case "this week", "this_week":
		return "week"
	case "this month", "this_month":
		return "month"
	}
	return ""
}

// windowMapping reads {session: true, last: D} or {this: PERIOD}.
func (p *parser) windowMapping(n *parserNode) Window {
	m, _ := p.mapping(n, "within")
	if m.get("this") != nil {
		return p.calendarWindow(m)
	}
	p.only(m, "within", []string{"session", "last", "this"})
	if !p.needs(m, "within", "session", "last") {
		return Window{}
	}
	w := Window{Session: p.boolean(m.get("session"), "session")}
	if !w.Session {
		p.report(m.get("session").Place, "session must be true here", "for a window that is independent of sessions, give within: just the duration")
	}
	w.Last = p.duration(m.get("last"), "last")
	return w
}

// label leaves out the default, the session.
func (w Window) label() string {
	switch {
	case w.This != "":
		return " within this " + string(w.This) + w.Zone.label()
	case w.Lifetime:
		return " within lifetime"
	case w.Last > 0 && w.Session:
		return " within session, last " + w.Last.String()
	case w.Last > 0:
		return " within " + w.Last.String()
	default:
		return ""
	}
}

func (w Window) canonical() string {
	switch {
	case w.This != "":
		return w.calendarCanonical()
	case w.Lifetime:
		return `"lifetime"`
	case w.Session && w.Last > 0:
		return canonicalObject{{"session", "true"}, {"last", canonicalText(w.Last)}}.text()
	case w.Session:
		return `"session"`
	}
	return canonicalText(w.Last)
}

// inside reports whether the other window counts all that this one does.
func (w Window) inside(other Window) bool {
	switch {
	case other.Lifetime:
		return true
	case w.This != "" || other.This != "":
		return w.Zone == other.Zone && w.This == PeriodDay && other.This != ""
	case w.Lifetime, other.Session && !w.Session:
		return false
	default:
		return other.Last == 0 || (w.Last > 0 && w.Last <= other.Last)
	}
}

// occurrences adds which occurrences count.
func (f canonicalForm) occurrences(out *canonicalObject, w Window, since *Match) {
	out.set("within", w.canonical())
	if since != nil {
		out.set("since", f.match(since).text())
	}
}
