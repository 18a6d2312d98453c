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

import (
	"io"
	"os"

	"github.com/keepmq/keepmq/internal/base/loglimit"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/base/terminal"
)

// An env is what a command works with.
type env struct {
	in     io.Reader
	out    *terminal.Writer
	errw   *terminal.Writer
	getenv func(string) string

	interrupted <-chan struct{}   // closed by Ctrl-C
	serverLog   *loglimit.Handler // nil until logger is called

	// Flags that every command has.
	json       bool
	org        string
	server     string
	ca         string
	key        string
	tokenStdin bool

	keyToken secret.String // once read: standard input gives it only once
	last     exchange      // the latest request to the API

	line   []string        // the arguments of the program
	place  func() string   // names the server, and the organisation once that is known; nil: no server was needed
	pager  *pager          // nil unless the command lists pages
	warned map[string]bool // what noteOnce has printed
}

func newEnv(in io.Reader, out, errw io.Writer) *env {
	return &env{in: in, out: terminal.NewWriter(out), errw: terminal.NewWriter(errw), getenv: os.Getenv, warned: map[string]bool{}}
}
