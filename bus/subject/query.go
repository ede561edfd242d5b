package subject

// Prefixes of query subjects. Each names the least privileged NATS role that may
// send the query; see deploy/nats.
const (
	PublicPrefix = "usher.public." // gateways, subscribers and operators
	LookupPrefix = "usher.lookup." // subscribers and operators
	AdminPrefix  = "usher.admin."  // operators
)
