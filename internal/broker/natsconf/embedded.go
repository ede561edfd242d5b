package natsconf

// EmbeddedStatistics is the subject on which an embedded server without the accounts of deploy/nats reports its
// statistics. It is not usher.servers, whose checks of clocks and storage limits are for separate servers.
const EmbeddedStatistics = "usher.servers.embedded"
