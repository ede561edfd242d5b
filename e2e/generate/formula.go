package generate

import "github.com/usher-audiences/usher/rules/audience"

// formula replaces the path of some aggregates with a formula. On some events each formula
// fails, or gives text, a list, null or a non-finite number.
func (d *drawer) formula(c *audience.Aggregate) {
	if !d.chance(20) {
		return
	}
	c.Property, c.Formula = "", pick(d.Source,
		"properties.price * properties.cart.total", "event == 'Left' ? -properties.price : properties.price", "double(properties.price) * 1.1",
		"100.0 / properties.price", "size(properties)", "has(properties.flag) ? 10 : -3", "properties.plan", "properties.price",
		"properties.tags.map(t, t == 1 ? 9.5 : 0.1)", "[properties.price, 1.0 / properties.price]", "properties.sku",
	)
}
