// Package formats opens the data folders and backups that earlier releases wrote, one for each stored format.
package formats

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/desk"
	"github.com/keepmq/keepmq/test/server"
)

func TestMain(m *testing.M) { server.Main(m) }

// unpack returns a desk for the folder of an earlier release. It does not start the server.
func unpack(t *testing.T, name string) *desk.Desk {
	home := t.TempDir()
	desk.Run(t, "tar", "--no-same-owner", "-xzf", "testdata/"+name+".tar.gz", "-C", home)
	return &desk.Desk{Endpoint: desk.Endpoint{T: t, Dir: filepath.Join(home, "data")}, Home: home}
}

// restore moves the desk to a new folder, into which it restores the backup of the earlier release.
func restore(d *desk.Desk) {
	d.Dir += "-restored"
	desk.Run(d.T, server.Program(d.T), "restore", "--from", d.Home+"/backup", "--identity", d.Home+"/key.txt", "--data", d.Dir)
}
