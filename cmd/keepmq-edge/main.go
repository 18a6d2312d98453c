// Command keepmq-edge is the edge agent without the server, for small devices.
// It takes the same flags and the same folder as "keepmq edge".
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/zones"
	"github.com/keepmq/keepmq/internal/edge/command"
)

func main() {
	zones.UpdateLocal()
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // memory is scarcer than processor time
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(command.Run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
