// Package destinationtest holds only tests: the contract test that every destination passes, and tests for single destinations.
// They run against real servers on the loopback address, behind a proxy that hangs, cuts and delays.
package destinationtest
