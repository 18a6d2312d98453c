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
