package cli

import (
	"errors"
	"regexp"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// checkSystem refuses a command that cannot work on the operating system goos.
func checkSystem(c *cobra.Command, goos string) error {
	if goos == "linux" {
		return nil
	}
	const onServer = "run it on the server's Linux machine; to manage a server from this computer, start with: keepmq login --help"
	name := c.CommandPath()
	switch name {
	case "keepmq edge", "keepmq edge password", "keepmq edge check-writable":
		return hint("run it on the edge device", "%s runs only on Linux", name)
	case "keepmq edge discover":
		if c.Flag("device").Value.String() == "" {
			return hint("add --device to search from an edge device", "%s without --device runs only on Linux", name)
		}
	case "keepmq key status", "keepmq key protect", "keepmq key rotate":
		if c.Flags().Changed("data") || c.Flags().Changed("config") {
			return hint(onServer, "%s with --data or --config runs only on Linux", name)
		}
	default:
		opensDataFolder := c.Flag("data") != nil || name == "keepmq backup drill"
		if opensDataFolder {
			return hint(onServer, "%s runs only on Linux", name)
		}
	}
	return nil
}

// shellWord quotes a word of a line that the user will paste into this computer's shell.
func shellWord(word string) string {
	if runtime.GOOS == "windows" {
		return powerShellWord(word)
	}
	return safetext.ShellWord(word)
}

var (
	plainInPowerShell = regexp.MustCompile(`^\w[\w./:\\-]*$`)
	powerShellQuotes  = regexp.MustCompile(`['\x{2018}-\x{201b}]`) // typographic ones also end a string
)

func powerShellWord(word string) string {
	if plainInPowerShell.MatchString(word) {
		return word
	}
	return "'" + powerShellQuotes.ReplaceAllString(word, "$0$0") + "'"
}

// proxyCommandPath quotes a file's name within ssh's ProxyCommand, which no shell reads on Windows.
func proxyCommandPath(name string) string {
	switch {
	case runtime.GOOS != "windows":
		return safetext.ShellWord(name)
	case strings.ContainsAny(name, " '"):
		return `"` + name + `"`
	}
	return name
}

// connectionRefused reports whether nothing listens at the address that was dialled.
func connectionRefused(err error) bool {
	const onWindows = syscall.Errno(10061) // WSAECONNREFUSED, which Go does not match with ECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}
