package audience

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// Schema returns the JSON Schema (draft 7, which editors support) of a file with one document or a list of
// them. It is built from the parser's keyword tables, so it accepts every document that [Parse] does. Only
// the parser checks constraints between parts, such as a reference to an earlier step. The result is
// committed as audience.schema.json.
func Schema() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	if err := e.Encode(schemaRoot()); err != nil {
		panic("rules: the schema cannot be encoded: " + err.Error())
	}
	return b.Bytes()
}

// schema is a part of the schema, or a property by name.
type schema = map[string]any

func schemaRoot() schema {
	return schema{
		"$schema":     "http://json-schema.org/draft-07/schema#",
		"title":       "Usher audience",
		"description": "One audience, attribute, entity, cap, consent, model, destination or sync, or a list of them. SPEC.md, docs/reference/destinations.md and docs/sync.md define each keyword.",
		"if":          schema{"type": "array"},
		"then":        schema{"items": schemaRef("document")},
		"else":        schemaRef("document"),
		"definitions": schemaDefinitions(),
	}
}

func schemaDefinitions() schema {
	modelOrAudience := schema{"if": schema{"required": []string{"model"}}, "then": schemaModel(), "else": schemaDefinition()}
	consentOrOther := schema{"if": schema{"required": []string{"consent"}}, "then": schemaConsent(), "else": modelOrAudience}
	capOrOther := schema{"if": schema{"required": []string{"cap"}}, "then": schemaCap(), "else": consentOrOther}
	defs := schema{
		"definition":  schema{"if": schema{"required": []string{"attribute"}}, "then": schemaAttribute(), "else": schemaRef("declaration")},
		"declaration": schema{"if": schema{"required": []string{"entity"}}, "then": schemaEntity(), "else": capOrOther},
		"condition":   schemaCondition(),
		"conditions":  schema{"type": "array", "items": schemaRef("condition"), "minItems": 1},
		"key":         schema{"type": "string", "pattern": "^[a-z0-9-]+$", "maxLength": KeyMax},
		"text":        schemaText(1, StringMax),
		"path":        schema{"type": "string", "minLength": 1, "maxLength": PathMax, "pattern": `^[^.]+(\.[^.]+)*$`},
		"duration":    schemaDuration(),
		"instant":     schemaInstant(),
		"object":      schema{"type": "object"},
		"names":       schemaNames(),
		"event":       schemaMatch(operandScope{}),
		"window":      schemaWindow(),
		"count":       schemaComparison(operandScope{value: operandCount}),
		"field":       schemaField(),
		"zone":        schemaTimeZone(),
		"hours":       schemaHours(),
		"step":        schemaStep(),
		"test":        schemaTest(),
		"where":       schemaWhere("comparison"),
		"step_where":  schemaWhere("step_comparison"),
		"comparison":  schemaComparison(operandScope{value: operandAny}),
		// In where of a step a value may be that of an earlier step.
		"step_comparison": schemaComparison(operandScope{value: operandAny, steps: &stepNames{}}),
		"step_event":      schemaMatch(operandScope{steps: &stepNames{}}),
	}
	defs["document"] = schemaRef("definition")
	for _, kind := range []string{"channel", "sync", "destination"} { // the last takes precedence
		defs["document"] = schema{"if": schema{"required": []string{kind}}, "then": schemaRef(kind), "else": defs["document"]}
	}
	defs["destination"] = schemaDestination()
	defs["sync"] = schemaSync()
	defs["channel"] = schemaChannel()
	schemaOperatorDefinitions(defs)
	for _, k := range kinds() {
		for _, w := range k.words {
			defs["when_"+w.word] = k.schema(w.word)
		}
	}
	return defs
}

func schemaRef(name string) schema { return schema{"$ref": "#/definitions/" + name} }

func schemaText(shortest, longest int) schema {
	return schema{"type": "string", "minLength": shortest, "maxLength": longest}
}

func schemaWord[S ~[]string](words S) schema { return schema{"enum": words} }

func schemaAnyOf(of ...any) schema { return schema{"anyOf": of} }

// schemaMapping is a mapping with these keys and no others.
func schemaMapping(description string, properties schema, required ...string) schema {
	m := schema{"type": "object", "properties": properties, "additionalProperties": false}
	if description != "" {
		m["description"] = description
	}
	if len(required) > 0 {
		m["required"] = required
	}
	return m
}

// schemaOne requires exactly one of the keys.
func schemaOne(m schema, words []string) schema {
	var one []any
	for _, w := range words {
		one = append(one, schema{"required": []string{w}})
	}
	m["oneOf"] = one
	return m
}

func schemaDuration() schema {
	return schema{
		"description": "A duration: 90s, 10m, 2h, 7d, 1h30m, 250ms; a bare number is seconds.",
		"anyOf": []any{
			schema{"type": "number", "minimum": 0},
			schema{"type": "string", "minLength": 2, "pattern": `^(\d+d)?(\d+h)?(\d+m)?(\d+s)?(\d+ms)?$`},
		},
	}
}

// schemaInstant is a date as [membership.ParseDate] reads it, or a number of Unix time.
func schemaInstant() schema {
	return schemaAnyOf(
		schema{"type": "number", "minimum": 1_000_000_000},
		schema{"type": "string", "pattern": `^\d{4}-\d\d-\d\d([Tt ]\d\d:\d\d(:\d\d(\.\d+)?)?( UTC|[Zz]|[+-]\d\d:?\d\d)?)?$|^\d{10}(\d{3})?(\.\d+)?$`},
	)
}

// schemaNames is one name, a list of them, or "*".
func schemaNames() schema {
	name := schemaText(1, StringMax)
	name["not"] = schema{"const": "*"}
	return schemaAnyOf(schemaRef("text"), schema{"type": "array", "items": name, "minItems": 1})
}

func schemaWindow() schema {
	both := schemaMapping("", schema{"session": schema{"const": true}, "last": schemaRef("duration")}, "session", "last")
	of := []any{schemaWord([]string{"session", "lifetime"}), schemaRef("duration"), both, schemaCalendarWindow()}
	return schema{
		"description": "Which events count: session (the open session, the default), lifetime, a duration, {session: true, last: D}, or {this: day}.",
		"anyOf":       of,
	}
}

// schemaWhere is a CEL expression, or comparisons by path.
func schemaWhere(comparison string) schema {
	expression := schemaText(1, StringMax)
	expression["pattern"] = `\S`
	return schemaAnyOf(expression, schema{"type": "object", "additionalProperties": schemaRef(comparison)})
}

func schemaEvents(properties schema) schema {
	for _, word := range eventWords() {
		properties[word] = schemaRef("names")
	}
	properties["type"] = schemaWord(CallTypes())
	return properties
}

// schemaMatch describes the value of of, since and absent.
func schemaMatch(scope operandScope) schema {
	where := "where"
	if scope.steps != nil {
		where = "step_where"
	}
	mapping := schemaOne(schemaMapping("", schemaEvents(schema{"where": schemaRef(where)})), eventWords())
	return schemaAnyOf(schemaRef("names"), mapping)
}

func schemaDefinition() schema {
	words := definitionDescriptions()
	properties := schema{
		"audience":       schemaRef("key"),
		"name":           schemaRef("text"),
		"description":    schemaRef("text"),
		"scope":          schemaScope(),
		"when":           schemaRef("condition"),
		"follow":         schema{"type": "boolean"},
		"everyone":       schema{"type": "boolean"},
		"status":         schemaWord([]string{"active", "paused", "shadow"}),
		"schedule":       schemaSchedule(),
		"enter_during":   schemaRef("hours"),
		"hold_for":       schemaRef("duration"),
		"linger":         schemaRef("duration"),
		"cooldown":       schemaRef("duration"),
		"on_session_end": schemaWord([]string{"keep", "exit"}),
		"backfill":       schemaMapping("", schema{"replay": schemaRef("duration")}, "replay"),
		"carry":          schemaCarry(),
		"holdout":        schemaHoldout(),
		"goal":           schemaGoal(),
		"public":         schema{"type": "boolean"},
		"tests":          schema{"type": "array", "items": schemaRef("test"), "minItems": 1},
		"max_entries":    schemaMaxEntries(CountMax, true),
	}
	kept := schema{}
	for _, key := range definitionKeys() {
		kept[key] = schemaDescribed(properties[key], words[key])
	}
	return schemaMapping("One audience.", kept, "audience", "when")
}

// schemaDescribed adds a description. Draft 7 ignores the siblings of a $ref, so a reference moves into an
// allOf.
func schemaDescribed(of any, description string) schema {
	described, ok := of.(schema)
	if !ok {
		panic(fmt.Sprintf("rules: no schema for what is described as %q", description))
	}
	if _, refers := described["$ref"]; refers {
		described = schema{"allOf": []any{described}}
	}
	described["description"] = description
	return described
}

// schemaCondition leads from the one condition word to its schema.
func schemaCondition() schema {
	properties := schema{}
	var cases []any
	for _, k := range kinds() {
		for _, w := range k.words {
			properties[w.word] = schema{"description": w.description}
			cases = append(cases, schema{"if": schema{"required": []string{w.word}}, "then": schemaRef("when_" + w.word)})
		}
	}
	return schemaOne(schema{"type": "object", "properties": properties, "allOf": cases}, conditionWords())
}

func schemaStep() schema {
	step := schemaEvents(schema{
		"as": schema{"type": "string", "pattern": "^[a-zA-Z0-9_+-]+$", "maxLength": KeyMax}, "where": schemaRef("step_where"), "within": schemaRef("duration"),
		"count": schema{"type": "integer", "minimum": 1, "maximum": StepsMax, "description": "Repeats the step. Not beside as or within."},
	})
	absent := schema{"absent": schemaRef("step_event"), "where": schemaRef("step_where"), "for": schemaRef("duration")}
	return schema{
		"type": "object",
		"if":   schema{"required": []string{"absent"}},
		"then": schemaMapping("No such event occurs for this long after the previous step.", absent, "absent", "for"),
		"else": schemaOne(schemaMapping("", step), eventWords()),
	}
}

func schemaTest() schema {
	line := schema{"at": schemaRef("duration")}
	for _, word := range CallTypes() {
		line[word] = schemaAnyOf(schema{"type": "object"}, schema{"type": "null"})
	}
	line["event"] = schemaRef("text")
	line["track"] = schemaRef("text")
	for _, word := range []string{"page", "screen"} {
		line[word] = schemaAnyOf(schemaRef("text"), schema{"type": "null"})
	}
	for _, word := range testFields() {
		line[word] = schemaRef("text")
	}
	for _, word := range []string{"properties", "traits", "context", "rows"} {
		line[word] = schemaRef("object")
	}
	expected := schemaMapping("", schema{
		"at": schemaRef("duration"), "key": schemaRef("text"), "entered": schema{"const": true}, "exited": schema{"const": true},
		"data": schemaRef("object"), "attributes": schemaRef("object"), "converted": schema{"type": "boolean"}, "revenue": schema{"type": "number"},
	}, "at")
	return schemaMapping("", schema{
		"name":     schemaRef("text"),
		"start":    schemaRef("instant"),
		"traits":   schemaRef("object"),
		"held_out": schema{"type": "boolean"},
		"timeline": schema{"type": "array", "items": schemaMapping("", line, "at")},
		"expect":   schema{"type": "array", "items": schemaOne(expected, []string{"entered", "exited", "attributes", "converted"})},
	}, "timeline", "expect")
}

// definitionDescriptions returns the descriptions of a definition's keys, for editors.
func definitionDescriptions() map[string]string {
	return map[string]string{
		"audience":       "The key: lower case, digits and dashes; also the subject token.",
		"name":           "A display name.",
		"description":    "What the audience is for.",
		"scope":          "Who can be a member: user (the default), or the name of an entity.",
		"when":           "The membership condition.",
		"follow":         "true ties a campaign to the first audience that when requires: it runs only while that one is active.",
		"everyone":       "true confirms that the audience is meant to include users without any history.",
		"status":         "active (the default), paused (no members), or shadow (published under shadow.* only).",
		"schedule":       "The start and the end, outside which the audience has no members.",
		"enter_during":   "The hours and weekdays outside which an entry waits.",
		"hold_for":       "The condition must be continuously true for this long before an entry.",
		"linger":         "Stay a member this long after the condition turned false.",
		"cooldown":       "No new entry this long after an exit.",
		"max_entries":    "Frequency cap: how often a user may enter per session, day or lifetime, or within a duration.",
		"on_session_end": "exit ends the membership with the session; keep (the default) leaves it to the condition.",
		"backfill":       "Limits how far back new conditions are backfilled from the log.",
		"carry":          "Values for the data of entries, by field name.",
		"holdout":        "Keeps a random share of the users who enter out of the audience, as a control group.",
		"goal":           "The event that is a conversion, for how long after the first entry, and its revenue.",
		"public":         "false hides the audience from browsers.",
		"tests":          "Timelines with their expected transitions; usher test runs them.",
	}
}

// operatorDescriptions returns the descriptions of the operators. For a list they apply to one member.
func operatorDescriptions() map[string]string {
	return map[string]string{
		"eq": "Equals; a bare value means this.", "neq": "The opposite of eq: also true of a missing value.",
		"gt": "Is greater than.", "gte": "Is at least.", "lt": "Is less than.", "lte": "Is at most.",
		"between": "Is between the two bounds, inclusive.", "in": "Equals one of the list; a bare list means this.",
		"not_in": "The opposite of in: also true of a missing value.", "contains": "The text contains.",
		"not_contains": "The opposite of contains: also true of a missing value.", "starts_with": "The text begins with.", "ends_with": "The text ends with.",
		"matches": "The text matches the regular expression (RE2), anywhere.", "exists": "The value is present and not null; false tests the opposite.",
		"blank":  "The value is missing, null, empty or only spaces; false tests the opposite. 0 and false are not blank.",
		"before": "The date is before this one.", "after": "The date is after this one.",
		"within_last": "The date is at most this long ago.", "more_than_ago": "The date is at least this long ago.",
		"includes": "The same as eq.", "includes_any": "The same as in.",
		"includes_all": "The list includes all of the values.", "ci": "Ignore case.",
		"some":        "One row of the list satisfies all of these fields.",
		"count":       "How many rows must satisfy some: 3 is at least three, 0 is none.",
		"version":     "Compare in Semantic Versioning order; a value that is not a version is missing.",
		"within_next": "The date is in the future, at most this far.",
		"yearly":      "within_last and within_next test the date's anniversaries.",
		"tz":          "The zone of anniversaries, and of dates without an offset; the default is UTC.",
		"ref":         "A value from an earlier step of the sequence: step.property.",
	}
}
