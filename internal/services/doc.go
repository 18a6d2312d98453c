// Package services builds and runs everything that a server does on top of its stores. Set lists it all.
//
// The process (server/node) opens the stores, the registry, the brokers and the ports, and passes them in. The API,
// the console and the other front ends get the Set, in the program and in their tests.
//
// A Set is built in two steps. New needs only the SQL database, and builds the alerts, so that the rest of a start can
// raise them. Open builds all other services, once the stores of messages and readings are open. Neither starts anything.
//
// To add a service, give it a field in Set, build it in build.go and, if it works in the background, list it in run.go.
package services
