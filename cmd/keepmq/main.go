// Command keepmq is the broker, the registry and the tools for them.
//
// It only sets the time zone and hears signals; everything else is in package cli. The first signal
// asks for an orderly end, the second ends the process at once.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/cli"
)

func main() {
	zones.UpdateLocal()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	os.Exit(cli.Run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
