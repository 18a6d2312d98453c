// Package integration holds the packages that connect KeepMQ to other systems: bridges to other brokers,
// forwarding over HTTPS, the APIs of Watson IoT and CloudMQTT, the conventions of homes, and
// the simulated fleet, which is a client like any other.
package integration
