package audience

import "slices"

// schemaDestination describes the destinations that share files with definitions.
// Package internal/destination/catalog reads them, and tests that the two agree.
func schemaDestination() schema {
	text := func(description string) schema { return schema{"type": "string", "description": description} }
	word := func(description string, words ...string) schema {
		return schema{"enum": words, "description": description}
	}
	count := func(description string, least int) schema {
		return schema{"type": "integer", "minimum": least, "description": description}
	}
	values := func(description string) schema { return schema{"type": "object", "description": description} }
	secret := schema{"type": "string", "pattern": `^\$\{(\w+|secret:[\w-]+|file:[^{}\n]+)\}$`, "description": "A reference: ${secret:NAME}, ${NAME} or ${file:PATH}."}
	return schema{
		"type": "object", "required": []string{"destination"}, "additionalProperties": false,
		"dependencies": schema{"channel": schema{
			"required":      []string{"audience"},
			"propertyNames": schema{"enum": []string{"destination", "description", "audience", "channel", "mode", "require", "users", "max_age", "map"}},
		}},
		"properties": schema{
			"destination": schema{"type": "string", "pattern": `^[A-Za-z0-9-]{1,64}$`, "description": "The destination's name."},
			"description": text("For people; it has no effect."),
			"audience":    schemaRef("key"),
			"channel":     schema{"type": "string", "pattern": `^[A-Za-z0-9-]{1,64}$`, "description": "The channel's name."},
			"to":          word("The preset. Default: http.", "http", "segment", "braze", "klaviyo", "fcm", "workers"),
			"url":         text("The endpoint. It may hold ${SECRET} references and {param} placeholders."),
			"params":      values("The values of the URL's placeholders, each text or {formula: ...}."),
			"secret":      schema{"anyOf": []any{secret, schema{"type": "array", "items": secret, "minItems": 1, "maxItems": 2}}},
			"credentials": secret,
			"headers":     values("Further headers, each text or {formula: ...}."),
			"body":        word("The preset's body format.", "usher", "segment", "track", "identify", "attribute", "event"),
			"mode":        word("A mirror, the default, sends every transition. A trigger sends current entries.", "mirror", "trigger"),
			"require":     schemaRef("key"),
			"from":        word("With members, a new mirror first sends the current members.", "now", "members"),
			"users":       word("With known, anonymous users are skipped.", "all", "known"),
			"on_erasure":  word("With remove, a mirror sends an exit for an erased user.", "ignore", "remove"),
			"max_age":     schemaRef("duration"),
			"rate":        schema{"type": "string", "pattern": `^([0-9]+(?:\.[0-9]+)?)/(s|m|min|h)$`, "description": "The most requests, such as 100/s."},
			"batch":       count("The most transitions in a request.", 1),
			"concurrency": count("The most requests in flight.", 1),
			"attempts":    count("Failed attempts before a transition becomes a dead letter.", 0),
			"ack_wait":    schemaRef("duration"),
			"address": schema{
				"anyOf":       []any{schema{"type": "string"}, schema{"type": "array", "items": schema{"type": "string"}, "minItems": 1}},
				"description": "The fields that hold the recipient's address, such as map.to, or none. Default: the preset's.",
			},
			"map": values("The payload: JSON values, and {formula: ...} at any depth."),
		},
	}
}

// schemaChannel describes a channel, which has the connection fields of a destination.
func schemaChannel() schema {
	object := func(properties schema, required ...string) schema {
		return schema{"type": "object", "required": required, "additionalProperties": false, "properties": properties}
	}
	fields := schemaDestination()["properties"].(schema)
	for _, name := range []string{"destination", "audience", "body", "mode", "require", "from", "users", "on_erasure", "max_age", "ack_wait"} {
		delete(fields, name)
	}
	to := fields["to"].(schema)
	to["enum"] = slices.DeleteFunc(to["enum"].([]string), func(name string) bool { return name == "workers" })
	region := schema{"type": "string", "pattern": "^[A-Za-z]{2}$", "description": "The country of phone numbers without a country code, such as US."}
	fields["address"] = object(schema{"trait": schemaRef("path"), "field": schemaRef("path"), "region": region}, "trait")
	fields["consent"] = schema{"type": "string", "description": "A declared consent, or none for service messages."}
	fields["exclude"] = schemaRef("key")
	fields["limit"] = object(schema{"count": schema{"type": "integer", "minimum": 1, "maximum": CapCountMax}, "within": schemaRef("duration")}, "count", "within")
	fields["send_during"] = schemaDescribed(schemaRef("hours"), "The recipient's hours and weekdays outside which a message waits.")
	fields["test_addresses"] = schema{"type": "array", "items": schemaRef("text"), "description": "The only addresses that tests reach."}
	return object(fields, "channel", "address", "consent")
}
