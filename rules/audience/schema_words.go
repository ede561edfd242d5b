package audience

// definitionMeanings returns the descriptions of a definition's keys, for editors.
func definitionMeanings() map[string]string {
	return map[string]string{
		"audience":       "The key: lower case, digits and dashes; also the subject token.",
		"name":           "A display name.",
		"description":    "What the audience is for.",
		"when":           "The membership condition.",
		"everyone":       "true confirms that the audience is meant to include users without any history.",
		"status":         "active (the default), paused (no members), or shadow (published under shadow.* only).",
		"hold_for":       "The condition must be continuously true for this long before an entry.",
		"linger":         "Stay a member this long after the condition turned false.",
		"cooldown":       "No new entry this long after an exit.",
		"max_entries":    "Frequency cap: how often a user may enter per session, day or lifetime.",
		"on_session_end": "exit ends the membership with the session; keep (the default) leaves it to the condition.",
		"backfill":       "Limits how far back new conditions are backfilled from the log.",
		"carry":          "Values for the data of entries, by field name.",
		"holdout":        "Keeps a random share of the users who enter out of the audience, as a control group.",
		"goal":           "The event that is a conversion, for how long after the first entry, and its revenue.",
		"public":         "false hides the audience from browsers.",
		"tests":          "Timelines with their expected transitions; usher test runs them.",
	}
}

// operatorMeanings returns the descriptions of the operators. For a list they apply to one member.
func operatorMeanings() map[string]string {
	return map[string]string{
		"eq": "Equals; a bare value means this.", "neq": "The opposite of eq: also true of a missing value.",
		"gt": "Is greater than.", "gte": "Is at least.", "lt": "Is less than.", "lte": "Is at most.",
		"between": "Is between the two bounds, inclusive.", "in": "Equals one of the list; a bare list means this.",
		"not_in": "The opposite of in: also true of a missing value.", "contains": "The text contains.",
		"not_contains": "The opposite of contains: also true of a missing value.", "starts_with": "The text begins with.", "ends_with": "The text ends with.",
		"matches": "The text matches the regular expression (RE2), anywhere.", "exists": "The value is present and not null; false tests the opposite.",
		"before": "The date is before this one.", "after": "The date is after this one.",
		"within_last": "The date is at most this long ago.", "more_than_ago": "The date is at least this long ago.",
		"includes": "The same as eq.", "includes_any": "The same as in.",
		"includes_all": "The list includes all of the values.", "ci": "Ignore case.",
		"some":        "One row of the list satisfies all of these fields.",
		"count":       "How many rows must satisfy some: 3 is at least three, 0 is none.",
		"version":     "Compare in Semantic Versioning order; a value that is not a version is missing.",
		"within_next": "The date is in the future, at most this far.",
		"yearly":      "within_last and within_next test the date's anniversaries.",
		"tz":          "The zone of anniversaries, and of dates without an offset; the default is UTC.",
		"ref":         "A value from an earlier step of the sequence: step.property.",
	}
}
