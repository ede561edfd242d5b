package audience

// schemaComparison is a value to compare with: a bare one is eq, a bare list
// is in, a mapping holds operators.
func schemaComparison(scope operandScope) schema {
	mapping := schemaMapping("", schemaOperators(scope, schema{}))
	mapping["minProperties"] = 1
	return schemaAnyOf(schemaScalar(scope), schemaOperand(OpIn, scope), mapping)
}

// schemaOperators adds the operators of a scope to properties.
func schemaOperators(scope operandScope, properties schema) schema {
	for _, word := range scope.words() {
		properties[word] = schemaRef(scope.schemaName(word))
	}
	return properties
}

// schemaName names the definition of an operator or a modifier in a scope.
func (s operandScope) schemaName(word string) string {
	if s.steps != nil && (word == "ref" || opTakesRef(Op(word))) {
		return "step_" + word
	}
	return [...]string{"value", "value", "number", "count", "hour", "duration"}[s.value] + "_" + word
}

// schemaOperatorDefinitions defines each operator once per type of operand.
func schemaOperatorDefinitions(defs schema) {
	descriptions := operatorDescriptions()
	for _, scope := range []operandScope{{steps: &stepNames{}}, {}, {value: operandNumber}, {value: operandCount}, {value: operandHour}, {value: operandDuration}} {
		for _, word := range scope.words() {
			var s schema
			switch word {
			case "count":
				s = schemaRef("count")
			case "tz":
				s = schemaRef("zone")
			case "ci", "yearly", "version":
				s = schema{"type": "boolean"}
			case "ref":
				s = schemaStepRef()
			default:
				s = schemaOperand(Op(word), scope)
			}
			defs[scope.schemaName(word)] = schemaDescribed(s, descriptions[word])
		}
	}
}

// schemaStepRef names a property of an earlier step.
func schemaStepRef() schema {
	return schema{"type": "string", "pattern": `^[a-zA-Z0-9_+-]+(\.[^.]+)+$`}
}

// schemaOperand describes an operator's operand.
func schemaOperand(op Op, scope operandScope) schema {
	operand := schemaPlainOperand(op, scope)
	if scope.steps == nil || !opTakesRef(op) {
		return operand
	}
	return schemaAnyOf(operand, schemaMapping("", schema{"ref": schemaStepRef()}, "ref"))
}

func schemaPlainOperand(op Op, scope operandScope) schema {
	switch op {
	case OpBetween:
		return schema{"type": "array", "items": schemaOrdered(scope), "minItems": 2, "maxItems": 2}
	case OpIn, OpNotIn, OpIncludesAny, OpIncludesAll:
		return schema{"type": "array", "items": schemaScalar(scope)}
	case OpSome:
		return schemaRows()
	case OpExists, OpBlank:
		return schema{"type": "boolean"}
	case OpContains, OpNotContains, OpStartsWith, OpEndsWith:
		return schemaText(0, StringMax)
	case OpMatches:
		return schemaText(1, PatternMax)
	case OpBefore, OpAfter:
		return schemaRef("instant")
	case OpWithinLast, OpMoreThanAgo, OpWithinNext:
		return schemaRef("duration")
	case OpGt, OpGte, OpLt, OpLte:
		return schemaOrdered(scope)
	default:
		return schemaScalar(scope)
	}
}

// schemaScalar is one value.
func schemaScalar(scope operandScope) schema {
	switch scope.value {
	case operandCount:
		return schema{"type": "integer", "minimum": 0, "maximum": CountMax}
	case operandHour:
		return schema{"type": "integer", "minimum": 0, "maximum": 24}
	case operandDuration:
		return schemaRef("duration")
	case operandNumber:
		return schema{"type": "number"}
	default:
		return schema{"type": []string{"number", "boolean", "string"}}
	}
}

// schemaOrdered is one value of a type that has an order.
func schemaOrdered(scope operandScope) schema {
	switch scope.value {
	case operandAny, operandFixed:
		return schema{"type": []string{"number", "string"}}
	case operandDuration:
		return schemaScalar(scope)
	}
	return schemaAnyOf(schemaScalar(scope), schema{"type": "string", "pattern": `^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`})
}
