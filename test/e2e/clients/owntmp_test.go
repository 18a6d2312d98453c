package clients

import (
	"os/exec"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// withOwnTmp returns a command that has dir as its /tmp, for SWUpdate, whose sockets have fixed names there.
// If the repository lies below /tmp, the unpacked tools stay visible.
func withOwnTmp(dir string, args ...string) *exec.Cmd {
	const script = `dir=$1 tools=$2; shift 2
		case $tools in /tmp/*)
			if [ -d "$tools" ]; then
				mkdir -p "$dir/${tools#/tmp/}"
				mount --bind "$tools" "$dir/${tools#/tmp/}"
			fi
		esac
		mount --rbind "$dir" /tmp
		exec "$@"`
	return exec.Command("unshare", append([]string{"-rm", "sh", "-ec", script, "sh", dir, testtool.Cache}, args...)...)
}
