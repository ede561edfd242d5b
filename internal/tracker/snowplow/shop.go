package snowplow

import "maps"

// E-commerce events get the names and properties of Segment's specification, which the recipes use.

const (
	productAdded   = "Product Added"
	productRemoved = "Product Removed"
	orderCompleted = "Order Completed"
)

// shopAction translates an action of the e-commerce plugin, whose details are in its entities.
func (e *event) shopAction(action described) []call {
	list := object{"list_id": action.data["name"]}
	cart := e.entity(shopVendor + "/cart")
	switch textOf(action.data["type"]) {
	case "product_view":
		return e.perProduct("Product Viewed", nil)
	case "list_click":
		return e.perProduct("Product Clicked", list)
	case "add_to_cart":
		return e.perProduct(productAdded, object{"cart_id": cart["cart_id"]})
	case "remove_from_cart":
		return e.perProduct(productRemoved, object{"cart_id": cart["cart_id"]})
	case "list_view":
		return e.withProducts("Product List Viewed", list)
	case "promo_view":
		return e.withProducts("Promotion Viewed", e.promotion())
	case "promo_click":
		return e.withProducts("Promotion Clicked", e.promotion())
	case "checkout_step":
		return e.checkoutStep(cart)
	case "transaction":
		return e.withProducts(orderCompleted, e.order("transaction", "revenue"))
	case "refund":
		return e.withProducts("Order Refunded", e.order("refund", "refund_amount"))
	case "trns_error":
		failure := e.order("transaction", "revenue")
		maps.Copy(failure, e.details("transaction_error"))
		return e.withProducts("Payment Failed", failure)
	default:
		return track(action.name, action.data)
	}
}

// perProduct returns one call for each product, or a single one if the action names none.
func (e *event) perProduct(name string, shared object) []call {
	shared = present(shared)
	products := e.products()
	if len(products) == 0 {
		return track(name, shared)
	}
	var calls []call
	for _, product := range products {
		maps.Copy(product, shared)
		calls = append(calls, track(name, product)...)
	}
	return calls
}

// withProducts returns one call that lists the products.
func (e *event) withProducts(name string, properties object) []call {
	if products := e.products(); len(products) > 0 {
		properties["products"] = products
	}
	return track(name, present(properties))
}

func (e *event) products() []object {
	products := e.take(shopVendor + "/product")
	for i, data := range products {
		products[i] = product(data, "id")
	}
	return products
}

// product returns a product's properties. Its quantity is optional in Snowplow, but the cart recipes add it up.
func product(data object, idMember string) object {
	properties := object{"quantity": 1}
	maps.Copy(properties, present(data))
	rename(properties, idMember, "product_id")
	return properties
}

// details takes the e-commerce entity of a name. The result is never nil.
func (e *event) details(name string) object {
	details := object{}
	for _, data := range e.take(shopVendor + "/" + name) {
		maps.Copy(details, data)
	}
	return details
}

func (e *event) promotion() object {
	promotion := e.details("promotion")
	rename(promotion, "id", "promotion_id")
	return promotion
}

func (e *event) order(entity, amount string) object {
	order := e.details(entity)
	rename(order, "transaction_id", "order_id")
	order["total"] = order[amount]
	return order
}

// checkoutStep lets only the first step start a checkout: a site may track its confirmation page as the last step,
// which must not make the buyer look as if they had abandoned another.
func (e *event) checkoutStep(cart object) []call {
	step := object{"total": cart["total_value"], "currency": cart["currency"], "cart_id": cart["cart_id"]}
	maps.Copy(step, e.details("checkout_step"))
	if n, err := number(textOf(step["step"])).Float64(); err == nil && n > 1 {
		return e.withProducts("Checkout Step Viewed", step)
	}
	return e.withProducts("Checkout Started", step)
}

func rename(o object, from, to string) {
	if value, found := o[from]; found {
		o[to] = value
		delete(o, from)
	}
}

// The classic e-commerce events predate the plugin. The server trackers still build them.

func classicProduct(data object) object {
	properties := product(data, "sku")
	rename(properties, "unitPrice", "price")
	return properties
}

func (e *event) classicOrder() []call {
	return track(orderCompleted, present(object{
		"order_id": e.text("tr_id"), "total": e.number("tr_tt"), "tax": e.number("tr_tx"), "shipping": e.number("tr_sh"),
		"currency": e.text("tr_cu"), "affiliation": e.text("tr_af"),
		"city": e.text("tr_ci"), "state": e.text("tr_st"), "country": e.text("tr_co"),
	}))
}

func (e *event) classicOrderItem() []call {
	return track("transaction_item", present(object{
		"order_id": e.text("ti_id"), "product_id": e.text("ti_sk"), "name": e.text("ti_nm"), "category": e.text("ti_ca"),
		"price": e.number("ti_pr"), "quantity": e.number("ti_qu"), "currency": e.text("ti_cu"),
	}))
}
