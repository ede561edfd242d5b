package audit

import "strings"

// trait returns the trait at a path. Public values are ignored at or below a name that a server has set.
func (h *history) trait(path string) any {
	for name := range h.serverTraits {
		if strings.HasPrefix(path+".", name+".") {
			return at(h.serverTraits, path)
		}
	}
	return at(h.traits, path)
}

// readTraits finds all traits, and those that servers have set.
func (h *history) readTraits() {
	h.traits, h.serverTraits = h.list.traits(), make(map[string]any)
	for name, e := range h.list.setters() {
		if !e.public {
			h.serverTraits[name] = e.traits[name]
		}
	}
}
