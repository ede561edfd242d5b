package rules

// LastEdit returns the revision that stored the rule set's definitions. That is its own, unless it is a load.
func (rs *RuleSet) LastEdit() uint64 {
	if rs.edit > 0 {
		return rs.edit
	}
	return rs.revision
}

// WithEdits returns a rule set that knows which revisions before it are loads. last is its [RuleSet.LastEdit], and
// previous the edit before that. Either may be 0 if no load follows it.
//
// With edits 7 and 10, and loads 8, 9 and 11, revision 10 has (0, 7) and revision 11 has (10, 7).
func (rs *RuleSet) WithEdits(last, previous uint64) *RuleSet {
	if last == rs.edit && previous == rs.previousEdit {
		return rs
	}
	with := *rs
	with.edit, with.previousEdit = last, previous
	return &with
}

// isNextEditAfter reports whether exactly one edit lies between a revision and the rule set.
func (rs *RuleSet) isNextEditAfter(revision uint64) bool {
	if rs.previousEdit > 0 {
		return rs.previousEdit <= revision && revision < rs.LastEdit()
	}
	return revision+1 == rs.LastEdit()
}
