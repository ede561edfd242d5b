package subject

const heldOutPrefix = "usher.holdout."

// HeldOutAll matches the transitions of all held-out users.
const HeldOutAll = heldOutPrefix + ">"

// HeldOut returns the subject of a held-out user's transitions in an audience, which are not stored.
func HeldOut(audience string, t Token) string { return heldOutPrefix + audience + "." + string(t) }
