// Package kafka compares Usher with a Kafka Streams application that has the same three audiences hard-coded. Run it
// with `make versus-kafka`; README.md has the method.
//
// The Java sources are in testdata: the application (Audiences, Application) and its load generator (Load). The
// benchmark drives both over HTTP on loopback.
package kafka
