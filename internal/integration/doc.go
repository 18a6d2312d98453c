// Package integration holds what connects KeepMQ to other systems: bridges to other brokers,
// forwarding over HTTPS, the APIs of Watson IoT and CloudMQTT, and the conventions of homes.
package integration
