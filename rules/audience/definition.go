package audience

import "github.com/usher-audiences/usher/rules/membership"

// Definition is one audience as written: the parsed document, before it is
// compiled. It holds no pointers into a compiled form, so a second evaluator
// can be written against it alone.
//
// All durations are whole milliseconds. Operands are plain values: nil, bool,
// float64, string, []any and map[string]any.
//
// An attribute is a Definition too, so that it is stored and versioned like an audience.
// Its Audience is an [AttributeKey] and its When a [*Value]. So is a declaration, which has no When.
type Definition struct {
	Audience     membership.AudienceKey
	Name         string
	Description  string
	Scope        string  // the name of an entity; empty for users
	Entity       *Entity // set if the document declares an entity
	Cap          *Cap    // set if the document declares a cap
	Model        *Model  // set if the document declares a model
	When         Condition
	Follow       bool // see [Definition.Followed]
	Everyone     bool
	Status       Status
	Schedule     *Schedule
	EnterDuring  *TimeOfDay // the hours outside which an entry waits
	HoldFor      Millis
	Linger       Millis
	Cooldown     Millis
	MaxEntries   *MaxEntries
	OnSessionEnd SessionEndAction
	Backfill     Millis // backfill: {replay: D}; 0 sets no limit
	BackfillAt   Place  // where backfill was written
	Carry        []Carried
	Holdout      *Holdout
	Goal         *Goal
	Hidden       bool // an audience says public: false
	Exposed      bool // an attribute says public: true
	Tests        []Test
	Place        Place

	ConsentValues ConsentValues // of a consent

	defaultWindows []Place     // the conditions without within, if it has a scope
	doubts         Diagnostics // warnings about its YAML
}

// Millis is a duration in milliseconds.
type Millis int64

// Place is a source position. Lines and columns count from 1; a zero Line means unknown.
type Place struct {
	File         string
	Line, Column int
}

// Status says whether an audience is evaluated and where it is published.
type Status uint8

// The statuses of an audience.
const (
	Active Status = iota
	Paused
	Shadow
)

// SessionEndAction is the effect of a session's end on a membership.
type SessionEndAction uint8

// The values of on_session_end.
const (
	KeepOnSessionEnd SessionEndAction = iota
	ExitOnSessionEnd
)

// MaxEntries bounds how often a key may enter an audience, or the audiences of a [Cap] in total.
type MaxEntries struct {
	Count  int
	Per    EntryPeriod
	Zone   TimeZone // of PerDay
	Within Millis   // of PerWindow
	// NewEntriesOnly makes an audience count only the entries that a trigger sends, as a cap always does.
	NewEntriesOnly bool
}

// EntryPeriod is the period over which max_entries counts.
type EntryPeriod uint8

// The periods of max_entries. A day is a day of ingestion time in MaxEntries.Zone, and a window
// slides over ingestion time.
const (
	PerSession EntryPeriod = iota
	PerDay
	PerLifetime
	PerWindow
)

// Test is one block under tests.
type Test struct {
	Place
	Name     string
	Start    int64 // Unix milliseconds of 0s
	Traits   map[string]any
	Timeline []TestInput
	Expect   []TestExpectation
	// Attributes are the lines of expect that check attributes.
	Attributes []TestAttributes
	// HeldOut puts the test's users into the audience's control group. Otherwise no user is held out.
	HeldOut bool
	// Conversions are the lines of expect that check the goal.
	Conversions []TestConversion
}

// TestInput is one line of a test's timeline: an event, or a trait update,
// whose Call is "traits" and whose traits are Event["traits"]. A line whose Call is "rows" is a load:
// Event["rows"] maps models to ids, and those to their rows. A nil row is removed.
type TestInput struct {
	Place
	At    Millis
	Call  string         // track page screen identify ..., "traits", or empty if the line only lets time pass
	Name  string         // event or page name
	Event map[string]any // the remaining fields: properties, context, traits, timestamp ...
}

// TestExpectation is one transition a test expects.
type TestExpectation struct {
	Place
	At      Millis
	Entered bool // else exited
	// Key is the key that enters or exits; empty if it is not checked.
	Key membership.UserKey
	// Data is the transition's whole data as canonical JSON; empty if it is not checked.
	Data string
}

// TestAttributes is the attributes that a test expects at an instant, after its messages.
// Nil stands for a missing value; attributes that are not named are not checked.
type TestAttributes struct {
	Place
	At     Millis
	Key    membership.UserKey // whose attributes; empty for the test's user
	Values map[string]any
}

// Versioned is a definition with the version under which it was stored.
type Versioned struct {
	*Definition
	Version uint64
}
