package desk

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/keepmq/keepmq/test/server"
)

// Keepmq runs a command, and fails unless its output matches want.
func (d *Desk) Keepmq(want string, args ...string) {
	d.T.Helper()
	if out, err := d.Command(args...).CombinedOutput(); !regexp.MustCompile(want).Match(out) {
		d.T.Fatalf("keepmq %v: %v, want %q in:\n%s", args, err, want, out)
	}
}

// Typed is Keepmq for a line without quotes.
func (d *Desk) Typed(line, want string) {
	d.T.Helper()
	d.Keepmq(want, strings.Fields(line)...)
}

// Command returns a command of the administrator that is not started yet.
func (d *Desk) Command(args ...string) *exec.Cmd {
	d.T.Helper()
	c := exec.Command(server.Program(d.T), args...)
	login, err := json.Marshal(map[string]any{"version": 1, "server": fmt.Sprint("https://localhost:", d.Server.HTTPSPort), "token": d.API.Token()})
	d.Must(err)
	dir := filepath.Join(d.Home, "keepmq")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "login.json"), login, 0o600)); err != nil {
		d.T.Fatal(err)
	}
	c.Dir = d.Home
	c.Env = append([]string{"XDG_CONFIG_HOME=" + d.Home, "KEEPMQ_CA=" + d.Server.CAFile, "KEEPMQ_ORG=" + d.Org, server.CommandGC}, d.Env...)
	return c
}

// File writes a file into the administrator's home, and returns its path.
func (d *Desk) File(name, content string) string {
	name = filepath.Join(d.Home, name)
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		d.T.Fatal(err)
	}
	return name
}

// Read returns the content of a file in the administrator's home.
func (d *Desk) Read(name string) string {
	b, err := os.ReadFile(filepath.Join(d.Home, name))
	d.Must(err)
	return string(b)
}

// Glob returns the files that match the joined parts.
func Glob(parts ...string) []string {
	all, _ := filepath.Glob(filepath.Join(parts...))
	return all
}

// Noise returns random bytes, which cannot be compressed.
func Noise(size int) string {
	b := make([]byte, size)
	_, _ = rand.Read(b)
	return string(b)
}

// Blobs returns the files of the organisation's artifacts.
func (d *Desk) Blobs() []string { return Glob(d.Dir, "artifacts", d.Org, "*") }
