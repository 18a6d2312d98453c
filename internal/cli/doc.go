// Package cli is the command keepmq: one file per noun, and one for each long verb.
//
// It promises that what --json prints is the stable form, that a message to a
// person says what to do next, that no secret has to be an argument, and that
// the exit code is 0 for done, 1 for not done and 2 for a command that was not
// understood; keepmq diff has 3 for differences.
// It talks to a server through the REST API and MQTT only, with TLS
// that it never relaxes.
//
// Requests go through the generated package client. builder.go makes the plain commands from
// its methods, answer.go prints their results, and transport.go adds what it cannot express.
// grammar.go gives all commands their common behaviour.
package cli
