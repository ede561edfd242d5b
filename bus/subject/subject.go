package subject

import (
	"strconv"
	"strings"
)

// Kind is the type of a log message, and the last token of its subject.
type Kind string

// The kinds of log message.
const (
	KindEvents Kind = "events" // a behavioural event
	KindTraits Kind = "traits" // a trait update
	KindTick   Kind = "tick"   // time has passed
	KindRules  Kind = "rules"  // another revision of the definitions
	// KindTransfers carries state from one key to another in an identity merge.
	KindTransfers Kind = "transfers"
)

// Wildcard patterns for subscriptions, streams and permissions.
const (
	EventsAll      = "events.*"
	TraitsAll      = "traits.*"
	TransitionsAll = "transitions.>"
	AudiencesAll   = "audiences.>"
	ShadowAll      = "shadow.>"
	RemovalsAll    = removalPrefix + ">"
	RejectedAll    = "usher.rejected.*"
	LogsAll        = logPrefix + ">"
)

// InboxPrefix begins the subjects on which nodes and operators receive responses and log messages. It differs
// from the client libraries' default, which producers and subscribers may use, so they cannot read Usher's
// traffic even in a shared account.
const InboxPrefix = "_USHER"

// IsInbox reports whether s is a reply inbox: Usher's own, a client library's, or one that the server creates
// for a request from another account.
func IsInbox(s string) bool {
	return strings.HasPrefix(s, InboxPrefix+".") || strings.HasPrefix(s, "_INBOX.") || strings.HasPrefix(s, "_R_.")
}

// Subjects that an external server's configuration imports from its system account; see deploy/nats. Without
// the imports they have no responders.
const (
	// Disconnected carries the server's advisories about closed connections.
	Disconnected = "usher.disconnected"
	// Servers asks every server of the cluster for its statistics.
	Servers = "usher.servers"
	// Connections asks every server for the connections of the nodes' account.
	Connections = "usher.connections"
)

// KeysChanged begins the subjects on which the server announces a change of a write key. The key's hash
// follows.
const KeysChanged = "usher.keys."

// ParkedAll returns the subjects of the server's dead-letter advisories: a consumer terminated a transition,
// or reached its delivery limit without an acknowledgement.
func ParkedAll() []string { return ParkedBy(wildcard) }

// ParkedBy returns those subjects for one consumer.
func ParkedBy(consumer string) []string {
	const advisory = "$JS.EVENT.ADVISORY.CONSUMER."
	return []string{
		advisory + "MSG_TERMINATED." + StreamTransitions + "." + consumer,
		advisory + "MAX_DELIVERIES." + StreamTransitions + "." + consumer,
	}
}

// Subjects on which nodes create and delete consumers for other accounts. After the prefix they have
// JetStream's own tokens: stream, name and filter.
const (
	ConsumersAll         = "usher.consumer.>"
	ConsumerCreate       = "create"
	ConsumerDelete       = "delete"
	ConsumerCreatePrefix = "usher.consumer." + ConsumerCreate + "."
)

// ParseConsumer parses such a subject. It returns false if the subject names no consumer.
func ParseConsumer(s string) (verb, stream, name string, ok bool) {
	tokens := strings.SplitN(s, ".", 6)
	if len(tokens) < 5 {
		return "", "", "", false
	}
	return tokens[2], tokens[3], tokens[4], true
}

const (
	logPrefix        = "usher.log."
	rejectedPrefix   = "usher.rejected."
	eventsPrefix     = "events."
	traitsPrefix     = "traits."
	transitionsToken = "transitions"
	audiencesToken   = "audiences"
	removalPrefix    = "usher.removal."
	shadowToken      = "shadow"
	wildcard         = "*"
)

// Events is where producers publish a user's events.
func Events(t Token) string { return eventsPrefix + string(t) }

// Traits is where producers publish a user's trait updates.
func Traits(t Token) string { return traitsPrefix + string(t) }

// Strays returns the patterns of the subjects below events. and traits. that have more than one token for the
// key.
func Strays() []string { return []string{eventsPrefix + "*.>", traitsPrefix + "*.>"} }

// SplitStray splits a subject that matches one of [Strays]. The rest is the key that should have been encoded
// as one token.
func SplitStray(s string) (root, rest string) {
	root, rest, _ = strings.Cut(s, ".")
	return root, rest
}

// Log is a partition's subject for one kind of log message.
func Log(partition int, kind Kind) string {
	return logPrefix + strconv.Itoa(partition) + "." + string(kind)
}

// LogAll is the pattern of everything in a partition's log.
func LogAll(partition int) string { return Log(partition, wildcard) }

// ParseLog returns the partition and the kind of a log subject. Ok is false
// if it is not one, or of a kind that this version does not know.
func ParseLog(s string) (partition int, kind Kind, ok bool) {
	rest, ok := strings.CutPrefix(s, logPrefix)
	if !ok {
		return 0, "", false
	}
	number, last, _ := strings.Cut(rest, ".")
	partition, ok = parsePartition(number)
	kind = Kind(last)
	switch kind {
	case KindEvents, KindTraits, KindTick, KindRules, KindTransfers:
		return partition, kind, ok
	default:
		return 0, "", false
	}
}

// Rejected is where a partition publishes invalid messages.
func Rejected(partition int) string { return rejectedPrefix + strconv.Itoa(partition) }

// ParseRejected returns the partition of a rejected subject.
func ParseRejected(s string) (partition int, ok bool) {
	number, ok := strings.CutPrefix(s, rejectedPrefix)
	if !ok {
		return 0, false
	}
	return parsePartition(number)
}

// Transition is the subject of a membership record, on which one user's transitions in one audience are
// stored by compare-and-set.
func Transition(audience string, t Token) string { return join(transitionsToken, audience, string(t)) }

// Transitions is the pattern of one audience's membership records.
func Transitions(audience string) string { return join(transitionsToken, audience, wildcard) }

// UserTransitions is the pattern of one user's membership records.
func UserTransitions(t Token) string { return join(transitionsToken, wildcard, string(t)) }

// Audience is the subject for subscribers, on which the server republishes a transition after storing it.
func Audience(audience string, t Token) string { return join(audiencesToken, audience, string(t)) }

// Audiences is the pattern of one audience's republished transitions.
func Audiences(audience string) string { return join(audiencesToken, audience, wildcard) }

// UserAudiences is the pattern of one user's republished transitions.
func UserAudiences(t Token) string { return join(audiencesToken, wildcard, string(t)) }

// Shadow is the subject of a user's membership record in a shadow audience.
func Shadow(audience string, t Token) string { return join(shadowToken, audience, string(t)) }

// ShadowTransitions is the pattern of one shadow audience's membership records.
func ShadowTransitions(audience string) string { return join(shadowToken, audience, wildcard) }

// UserShadow is the pattern of one user's membership records in shadow audiences.
func UserShadow(t Token) string { return join(shadowToken, wildcard, string(t)) }

// Removal is where an erasure stores, for one consumer, the exit from the entry at a sequence.
func Removal(consumer string, entry uint64) string {
	return removalPrefix + consumer + "." + strconv.FormatUint(entry, 10)
}

// Removals is the pattern of a consumer's removals.
func Removals(consumer string) string { return removalPrefix + consumer + "." + wildcard }

// RemovalConsumer returns the consumer that a [Removal] names.
func RemovalConsumer(s string) string {
	consumer, _, _ := strings.Cut(strings.TrimPrefix(s, removalPrefix), ".")
	return consumer
}

// ParseTransition returns the audience and the user of a subject that names both: a membership record's, a
// shadow one's or a republished transition's.
func ParseTransition(s string) (audience string, t Token, ok bool) {
	root, rest, _ := strings.Cut(s, ".")
	switch root {
	case transitionsToken, audiencesToken, shadowToken:
	default:
		return "", "", false
	}
	audience, last, _ := strings.Cut(rest, ".")
	if audience == "" || last == "" || strings.Contains(last, ".") {
		return "", "", false
	}
	return audience, Token(last), true
}

func join(root, middle, last string) string { return root + "." + middle + "." + last }

// parsePartition accepts only the canonical decimal form, so that no partition has two names.
func parsePartition(s string) (int, bool) {
	p, err := strconv.Atoi(s)
	if err != nil || p < 0 || p >= PartitionsMax || strconv.Itoa(p) != s {
		return 0, false
	}
	return p, true
}

const heldOutPrefix = "usher.holdout."

// HeldOutAll matches the transitions of all held-out users.
const HeldOutAll = heldOutPrefix + ">"

// HeldOut returns the subject of a held-out user's transitions in an audience, which are not stored.
func HeldOut(audience string, t Token) string { return heldOutPrefix + audience + "." + string(t) }
