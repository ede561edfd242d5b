// Package campaign decides who gets a channel's message, and why not. It is pure: a node reads the recipient and the
// records of their addresses, asks this package, and then reserves the slots.
//
// [Policy.Admit] applies the checks of docs/reference/channels.md in their order. [Policy.Guest] finds the recipient of a message
// about a guest's order. [RowRules] finds the audiences for which a model's loads would cause wrong messages.
package campaign
