// Command next is keepmq as the cluster tests build it: it has another version, and
// its wall clock is ahead by the seconds in the file $CLOCK_FILE. The machine's clock
// and monotonic time are not touched.
package main

import (
	"context"
	"os"
	"os/signal"
	"strings"
	"syscall"
	_ "unsafe"

	"github.com/keepmq/keepmq/internal/cli"
)

var version string // set by the linker

//go:linkname modinfo runtime.modinfo
var modinfo string

func main() {
	modinfo = strings.Replace(modinfo, "(devel)", version, 1)
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	os.Exit(cli.Run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
