package level

// Each gate reports whether a level has one corrected result, new word or new stored field. [Level.Pending] has a
// sentence for each. CONTRIBUTING.md says when a gate may be deleted.

// HasCurrentZones reports whether time zones have this release's rules, instead of those of IANA's 2025c.
func (l Level) HasCurrentZones() bool { return l >= 23 }

// ReadsConstantAttributes reports whether a new user's conditions read an attribute that has no source.
func (l Level) ReadsConstantAttributes() bool { return l >= 23 }

// SendsForms reports whether an http destination with a map and a form's Content-Type sends a form, instead of JSON.
func (l Level) SendsForms() bool { return l >= 23 }

// CountsFirstTraits reports whether a key's first traits are a change in a sync's new row, and after an owned
// entity's event.
func (l Level) CountsFirstTraits() bool { return l >= 23 }

// HasListColumns reports whether a stored sync may declare the column types that split a list.
func (l Level) HasListColumns() bool { return l >= 23 }

// HasTiming reports whether an audience may have schedule and enter_during, and a channel send_during.
func (l Level) HasTiming() bool { return l >= 23 }

// IgnoresLoneTimezone reports whether a user whose only trait is timezone still counts as one without traits.
func (l Level) IgnoresLoneTimezone() bool { return l >= 23 }

// HasIntakeOptions reports whether a write key may copy time zones, mark background calls and drop Usher's own
// calls, and whether a new key gets such options by default.
func (l Level) HasIntakeOptions() bool { return l >= 23 }

// RelistsOnlyByClaim reports whether a user's expired record of an owned entity is renewed only by an event that
// can claim the entity.
func (l Level) RelistsOnlyByClaim() bool { return l >= 23 }

// NotifiesUnawareOwners reports whether an entity tells a new owner who has not listed it.
func (l Level) NotifiesUnawareOwners() bool { return l >= 23 }

// KeepsOwnedEntitiesEmpty reports whether an owned entity without any history takes no backfill.
func (l Level) KeepsOwnedEntitiesEmpty() bool { return l >= 23 }

// KeepsPageZones reports whether a user's timezone keeps a page's value beside a server's, to stand in for a blank.
func (l Level) KeepsPageZones() bool { return l >= 24 }

// SparesWaitsForHours reports whether an import leaves the cause of an entry that only awaited enter_during.
func (l Level) SparesWaitsForHours() bool { return l >= 24 }

// SkipsEmptyParts reports whether a key that divides a history with only goal events left sends nothing along the
// links before those events, instead of an empty history.
func (l Level) SkipsEmptyParts() bool { return l >= 24 }

// KeepsOverdueLinks reports whether a link that times out leaves the other overdue links to the same id in place.
func (l Level) KeepsOverdueLinks() bool { return l >= 24 }

// HasDatedRollouts reports whether a rollout with a schedule has its flag before a key's first event.
func (l Level) HasDatedRollouts() bool { return l >= 24 }

// HasListSum reports whether the expressions of a definition or a destination may call a list's sum().
func (l Level) HasListSum() bool { return l >= 24 }

// HasSourceOptions reports whether a stored sync may keep a list's newest rows, and declare the column types for
// local times and quoted lists.
func (l Level) HasSourceOptions() bool { return l >= 24 }

// HasModels reports whether an installation may have models, the shared tables that rules read.
func (l Level) HasModels() bool { return l >= 24 }

// AnnouncesOncePerAddress reports whether an announcement's campaign skips the further ids of an address.
func (l Level) AnnouncesOncePerAddress() bool { return l >= 24 }

// ForwardsHeldStarts reports whether a backfill passes a held condition's start through a key without other history.
func (l Level) ForwardsHeldStarts() bool { return l >= 24 }

// ReplaysCaps reports whether the backfill of a held condition always applies the caps of the audiences that it reads.
func (l Level) ReplaysCaps() bool { return l >= 24 }

// EndsLapsedWaits reports whether a user's own message or a merge drops a wait's cause if time alone has made its
// outlook false.
func (l Level) EndsLapsedWaits() bool { return l >= 24 }

// IgnoresOtherScopesSpans reports whether an entity takes its backfill despite a stranger's claim in a span that only
// other scopes read.
func (l Level) IgnoresOtherScopesSpans() bool { return l >= 24 }

// AwaitsCorrections reports whether finalizing an installation at this level can make stored users enter or exit.
func (l Level) AwaitsCorrections() bool {
	return !l.HasCurrentZones() || !l.ReadsConstantAttributes()
}

// Pending returns what `usher finalize` changes for an installation at this level.
func (l Level) Pending() []string {
	var changes []string
	add := func(active bool, change string) {
		if !active {
			changes = append(changes, change)
		}
	}
	add(l.HasCurrentZones(), "Time zones follow current rules, which moves the hours of Vancouver, Edmonton and Casablanca, among others.")
	add(l.ReadsConstantAttributes(), "An attribute that is a constant date also matches new users.")
	add(l.SendsForms(), "An http destination with a map and a form's Content-Type sends a form instead of JSON.")
	add(l.CountsFirstTraits(), "A changed condition also counts the first traits in a running sync's new row, and those of an owned entity that has an event.")
	add(l.HasListColumns(), "A stored sync can split a column into a list.")
	add(l.HasTiming(), "An audience can have schedule and enter_during, and a channel send_during.")
	add(l.IgnoresLoneTimezone(), "A changed condition treats a user whose only trait is timezone as one without traits.")
	add(l.HasIntakeOptions(), "New write keys learn time zones and devices, mark background calls and drop Usher's own calls. Existing keys do not change.")
	add(l.RelistsOnlyByClaim(), "On a shared device, a server's event outside created_by no longer gives an old entity to the next user who signs in.")
	add(l.NotifiesUnawareOwners(), "A user also remembers an entity that they claimed during an edit of created_by, so that it is erased with them.")
	add(l.KeepsOwnedEntitiesEmpty(), "A backfill no longer gives events to an owned entity that has expired, or has only ignored events.")
	add(l.KeepsPageZones(), "A page's timezone counts while a server's is null or empty. A zone that was erased returns with the user's next identify call.")
	add(l.SparesWaitsForHours(), "An entry that only awaits enter_during fires its triggers, also if a first sync moves the user into those hours.")
	add(l.SkipsEmptyParts(), "In a chain of sign-ins, an enrollment no longer causes a merge into a user who gets none of the history.")
	add(l.KeepsOverdueLinks(), "If several merges of one id time out, a trigger waits for each of them.")
	add(l.HasDatedRollouts(), "While its schedule runs, a rollout's flag is on before a visitor's first event.")
	add(l.HasListSum(), "Formulas can add the numbers of a list with sum().")
	add(l.HasSourceOptions(), "A stored sync can keep a list's newest rows, and read local times and quoted lists.")
	add(l.HasModels(), "Rules can read models, which are shared tables such as a product catalog.")
	add(l.AnnouncesOncePerAddress(), "A campaign whose audience has announce sends once to each e-mail address or phone number, not counting the messages sent so far. "+
		"For personal content, such as a family's coupons, use an audience that follows the announced one.")
	add(l.ForwardsHeldStarts(), "A backfill no longer starts a held condition late for ids that were merged in a cycle. Earlier backfills do not change.")
	add(l.ReplaysCaps(), "The backfill of a held condition applies the caps of the audiences that it reads, also in a small edit.")
	add(l.EndsLapsedWaits(), "If a date left its window during a wait that an edit or import began, and the user then renewed it, the entry fires its triggers.")
	add(l.IgnoresOtherScopesSpans(), "An entity with created_by no longer misses its backfill because the same change has another span for users or other entities. "+
		"Earlier backfills do not change.")
	return changes
}
