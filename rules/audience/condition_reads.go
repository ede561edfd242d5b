package audience

// TraitRead is one use of a trait by a condition.
type TraitRead struct {
	// Comparison has the trait's path. It has no operators if the condition only takes the value.
	Comparison
	Role TraitRole
	// Zone is the tz that names the trait, if Role is ZoneName.
	Zone TimeZone
}

// TraitRole says what a condition reads a trait for.
type TraitRole int

// The roles of a trait in a condition.
const (
	CurrentValue TraitRole = iota // the condition holds only while the value satisfies the comparison
	EarlierValue                  // the comparison applies to the value before a change
	ZoneName                      // the value names a time zone
)

// TraitsRead returns the traits that a condition itself reads. [Walk] reaches those of the conditions inside it.
func TraitsRead(c Condition) []TraitRead {
	reads, _ := classifyReads(c)
	return reads
}

// classifyReads is [TraitsRead], and returns false for a kind that it does not know.
func classifyReads(c Condition) (reads traitReads, known bool) {
	switch c := c.(type) {
	case *Trait:
		reads = append(reads, TraitRead{Comparison: c.Comparison, Role: CurrentValue})
		reads.addZones(c.Place, c.Operators)
	case *Changed: // its operators take no tz
		reads = append(reads, TraitRead{Comparison: c.From, Role: EarlierValue}, TraitRead{Comparison: c.To, Role: CurrentValue})
	case *Count:
		reads.addZone(c.Place, c.Within.Zone)
	case *Aggregate:
		reads.addZone(c.Place, c.Within.Zone)
	case *TimeOfDay:
		reads.addZone(c.Place, c.TimeZone())
	case *ContextProperty:
		reads.addZones(c.Place, c.Operators)
	case *AttributeRef:
		reads.addZones(c.Place, c.Operators)
	case *ModelRows:
		reads.addZones(c.Place, c.Comparison().Operators)
	case *Group, *Not, *AtLeast, *Held, *Formula, *Value, *Sequence, *SessionProperty, *Membership, *Bucket, *User:
	default:
		return nil, false
	}
	if per := PerOf(c); per != nil {
		reads.addZone(c.At(), per.Zone)
	}
	return reads, true
}

type traitReads []TraitRead

func (r *traitReads) addZone(at Place, zone TimeZone) {
	if zone.Trait != "" {
		*r = append(*r, TraitRead{Comparison: Comparison{Place: at, Path: zone.Trait}, Role: ZoneName, Zone: zone})
	}
}

// addZones adds the zones of some operators, and of the rows that they compare.
func (r *traitReads) addZones(at Place, operators []Operator) {
	for _, o := range operators {
		r.addZone(at, o.Zone)
		if rows, ok := o.Operand.(*Rows); ok {
			for i := range rows.Where {
				r.addZones(at, rows.Where[i].Operators)
			}
		}
	}
}
