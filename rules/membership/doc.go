// Package membership defines the results of evaluation and their wire formats: transitions, profiles,
// explanations and rejections.
//
// It has no evaluation logic and imports only the standard library, so a subscriber needs no other package.
package membership
