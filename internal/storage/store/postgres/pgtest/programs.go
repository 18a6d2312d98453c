package pgtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/keepmq/keepmq/internal/base/testtool"
)

// program finds a program of the newest PostgreSQL. Debian's are not on the path.
func program(name string) (string, error) {
	if file := testtool.Find("/usr/lib/postgresql/*/bin/" + name); file != "" {
		return file, nil
	}
	return exec.LookPath(name)
}

// unprivileged returns the user that runs the server: PostgreSQL refuses to run as root.
func unprivileged() (*syscall.Credential, error) {
	if os.Getuid() != 0 {
		return nil, nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		u, err = user.Lookup("nobody") // an unpacked PostgreSQL has no user of its own
	}
	if err != nil {
		return nil, err
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, errors.Join(err1, err2)
}

// An installation is the programs that make and run a server.
type installation struct {
	initdb, server string
	temporary      string // a folder to remove when the server has ended, or ""
}

// install returns programs that the given user can run. Unpacked programs may be below a folder that only
// root can enter, such as its home. Those are linked, or else copied, into a temporary folder.
func install(who *syscall.Credential) (installation, error) {
	initdb, err := program("initdb")
	if err != nil {
		return installation{}, err
	}
	server, err := program("postgres")
	if err != nil {
		return installation{}, err
	}
	found := installation{initdb: initdb, server: server}
	if who == nil || !strings.HasPrefix(server, testtool.Cache+"/bin/") {
		return found, nil
	}
	probe := exec.Command(server, "--version")
	probe.SysProcAttr = &syscall.SysProcAttr{Credential: who}
	probe.Dir = "/"
	if probe.Run() == nil {
		return found, nil
	}

	dir, err := os.MkdirTemp("", "keepmq-pg-programs")
	if err != nil {
		return installation{}, err
	}
	const script = `chmod 755 "$2" && { cp -al "$1/bin" "$1/root" "$2" 2>/dev/null || cp -a "$1/bin" "$1/root" "$2"; }`
	out, err := exec.Command("sh", "-c", script, "sh", testtool.Cache, dir).CombinedOutput()
	if err != nil {
		return installation{}, errors.Join(fmt.Errorf("copy PostgreSQL: %w: %s", err, out), os.RemoveAll(dir))
	}
	return installation{initdb: filepath.Join(dir, "bin", "initdb"), server: filepath.Join(dir, "bin", "postgres"), temporary: dir}, nil
}

// removeAfter removes the temporary folder, if there is one, when input ends.
func (i installation) removeAfter(input *os.File) error {
	if i.temporary == "" {
		return nil
	}
	remove := exec.Command("sh", "-c", `cat >/dev/null; rm -rf "$1"`, "sh", i.temporary)
	remove.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	remove.Stdin = input
	return remove.Start()
}
