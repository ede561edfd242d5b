package demo

import "fmt"

// shelf is how many products a category has.
const shelf = 12

// pick chooses a random product of a category. A product's price never changes.
func (v *script) pick(category string) product { return shelved(category, v.shop.random.IntN(shelf)) }

// shelved returns the nth product of a category.
func shelved(category string, n int) product {
	low, step := prices(category)
	return product{
		id:       fmt.Sprintf("%s-%02d", category, n+1),
		category: category,
		price:    float64(low+n*step) - 0.01,
	}
}

// prices returns the lowest price of a category, and the step to each next product.
func prices(category string) (low, step int) {
	switch category {
	case "laptops":
		return 600, 120
	case "phones":
		return 200, 75
	case "headphones":
		return 30, 22
	case "keyboards":
		return 25, 10
	default:
		return 8, 3
	}
}
