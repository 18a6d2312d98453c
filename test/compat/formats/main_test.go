// Package formats opens the data folders and backups that earlier releases wrote, one for each stored format.
package formats

import (
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }

// unpack returns an installation for the folder of an earlier release. It does not start the server.
func unpack(t *testing.T, name string) *fixture.Installation {
	home := t.TempDir()
	fixture.Run(t, "tar", "--no-same-owner", "-xzf", "testdata/"+name+".tar.gz", "-C", home)
	return &fixture.Installation{Endpoint: fixture.Endpoint{T: t, Dir: filepath.Join(home, "data")}, Home: home}
}

// restore moves the installation to a new folder, into which it restores the backup of the earlier release.
func restore(d *fixture.Installation) {
	d.Dir += "-restored"
	fixture.Run(d.T, server.Program(d.T), "restore", "--from", d.Home+"/backup", "--identity", d.Home+"/key.txt", "--data", d.Dir)
}
