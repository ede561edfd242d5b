package subject

// Prefixes of query subjects. Each names the least privileged NATS role that may
// send the query; see deploy/nats.
const (
	PublicPrefix = "usher.public." // gateways, subscribers and operators
	LookupPrefix = "usher.lookup." // subscribers and operators
	AdminPrefix  = "usher.admin."  // operators
	ImportPrefix = "usher.import." // producers and operators
)

// RequestProfile is the query for a user's attributes and memberships.
const RequestProfile = LookupPrefix + "profile"

// RequestPublicProfile is the query for the part of a profile that a browser may see.
const RequestPublicProfile = PublicPrefix + "profile"

// RequestPublicFlags is the query for a public profile with the names of all public
// audiences and attributes.
const RequestPublicFlags = PublicPrefix + "flags"

const attributesPrefix = "usher.attributes."

// AttributesAll matches the attribute updates of all users.
const AttributesAll = attributesPrefix + ">"

// Attributes returns the subject of a user's public attribute updates, which are not stored.
func Attributes(t Token) string { return attributesPrefix + string(t) }

// Subjects of the nodes' queries.
const (
	RequestSession   = "usher.session"
	RequestMembers   = "usher.members"
	RequestExplain   = "usher.explain"
	RequestStatus    = "usher.status"
	RequestForget    = "usher.forget"
	RequestReconcile = "usher.reconcile"
	RequestEvents    = "usher.events"
	RequestTimeline  = "usher.timeline"
	RequestCatalog   = "usher.catalog"
	RequestVersions  = "usher.versions"
	RequestPreview   = "usher.preview"
	RequestCost      = "usher.cost"
	RequestSizes     = "usher.sizes"
	RequestDoctor    = "usher.doctor"
)

// Queue is the queue group of the nodes, so that one node gets each request.
const Queue = "q"

// NodeRequest returns the subject on which other nodes query the node with that id. The request is the last
// token of one of the query subjects above.
func NodeRequest(id, request string) string { return "usher.node." + id + "." + request }
