// Package demo forwards to the demo's example audiences and simulated shop.
//
// Deprecated: the demo is part of the usher command. Run "usher demo".
package demo

import "github.com/usher-audiences/usher/internal/ops/demo"

// Idle is the demo's session timeout.
const Idle = demo.Idle

type (
	// Action is an event or a trait update in the shop.
	Action = demo.Action
	// Shop generates the actions of simulated visitors.
	Shop = demo.Shop
)

// NewShop returns a shop. The same seed gives the same actions.
func NewShop(seed uint64) *Shop { return demo.NewShop(seed) }

// Audiences returns the files of the example audiences, by name.
func Audiences() (map[string][]byte, error) { return demo.Audiences() }
