package main

// connectTables applies the file flags to the main table, and gives every table the
// environment and standard input.
func (s *syncing) connectTables() error {
	s.flags.applyTo(&s.People, s.con)
	piped := 0
	if s.People.From == "-" {
		piped++
	}
	for name, list := range s.Lists {
		new(fileFlags).applyTo(&list, s.con)
		if s.Lists[name] = list; list.From == "-" {
			piped++
		}
	}
	switch {
	case piped > 1 || piped > 0 && s.flags.every != "":
		return usagef("standard input can be read only once: it supplies one table, and cannot be combined with --every")
	case s.People.From == "-" && s.flags.stateName == "" && !s.flags.dryRun:
		return usagef("standard input needs --state-name NAME, which identifies this table between runs")
	}
	return nil
}

// warnThrough prints the warnings of every table with say.
func (s *syncing) warnThrough(say func(string)) {
	warn := func(message string) { say("warning: " + message) }
	s.People.Warn = warn
	for name, list := range s.Lists {
		list.Warn = warn
		s.Lists[name] = list
	}
}
