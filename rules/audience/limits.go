package audience

// The limits of the language. A definition that exceeds one is rejected with the limit in the message, never
// truncated.
const (
	// AudiencesMax bounds the audiences of an installation.
	AudiencesMax = 100_000
	// ConditionsMax bounds the conditions of one audience, groups included.
	ConditionsMax = 256
	// StepsMax bounds the steps of a sequence.
	StepsMax = 16
	// CountMax bounds the operands of count and distinct.
	CountMax = 10_000
	// SourceMax bounds one file, in bytes.
	SourceMax = 64 << 20
	// DefinitionMax bounds one definition in canonical form, in bytes.
	DefinitionMax = 256 << 10
	// NestingMax bounds how deep a document nests, lists and mappings alike.
	NestingMax = 100
	// StringMax bounds a name, description, event name, operand or CEL
	// expression, in bytes.
	StringMax = 4096
	// PatternMax bounds a regular expression, in bytes.
	PatternMax = 1024
	// KeyMax bounds an audience's key and a step's name, in bytes.
	KeyMax = 128
	// PathMax bounds a path to a property or trait, in bytes.
	PathMax = 512
	// CELCostMax bounds the cost of one evaluation of a CEL expression, in CEL's units: about one for each
	// operation, each list member visited, and each ten bytes of text compared.
	CELCostMax = 20_000
	// aliasNodesMax bounds the nodes to which the aliases of one YAML document expand, so that a small file
	// cannot become a huge one.
	aliasNodesMax = 10_000
	// The aliases of a whole file may expand to aliasSizeMax bytes, plus aliasGrowthMax times the file's size. A
	// node counts as aliasNodeSize bytes besides its text.
	aliasSizeMax, aliasGrowthMax, aliasNodeSize = 8 << 20, 16, 32
	// resourceMax bounds [Resource.JSON] while it is written. With its line breaks and escapes, a resource within
	// its own limit stays below.
	resourceMax = 512 << 10
	// resourcesMax is how many resources of one kind an installation may have. A file with more than that for all
	// its kinds together is not read to its end.
	resourcesMax = 1000
	// diagnosticsMax bounds the errors listed for one file.
	diagnosticsMax = 100
)

// OccurrencesMax bounds the occurrences retained per condition and key. Beyond it the oldest are dropped and
// the condition is inexact.
const OccurrencesMax = 4096
