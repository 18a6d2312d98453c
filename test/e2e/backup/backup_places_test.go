package backup

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/framework/fixture"
	"github.com/keepmq/keepmq/test/framework/server"
)

// useRemote backs up to a place, restores from it, and deletes an organisation there.
func useRemote(d *fixture.Installation, address string, flags ...string) {
	bulk(d, 2)
	d.Keepmq("Last backup", append([]string{"backup", "create", "--to", address}, flags...)...)
	d.Keepmq("Last backup", "backup", "create")
	d.Keepmq("Drill passed", append([]string{"backup", "drill"}, flags...)...)
	has(d.Restored(address, flags), 52, "[1 2]")
	d.API.Call(http.MethodDelete, "/orgs/plain1", nil, nil)
	d.Keepmq("undamaged", "backup", "verify")
	d.Keepmq("was deleted", append([]string{"restore", "--from", address, "--org", "plain1", "--data", "new"}, flags...)...)
}

func TestBackupToS3(t *testing.T) {
	t.Parallel()
	d, ctx := newBackupFixture(t), context.Background()
	s3, address, cert := d.MinIO()
	require.OK(t, s3.EnableVersioning(ctx, "bucket"))

	d.Env = []string{"AWS_ACCESS_KEY_ID=tester", "AWS_SECRET_ACCESS_KEY=wrong"}
	for _, step := range [][2]string{{"AWS_ENDPOINT_URL=http://" + address, "https"}, {"AWS_ENDPOINT_URL=https://" + address, "unknown authority"},
		{"AWS_CA_BUNDLE=" + cert, "signature"}, {"AWS_SECRET_ACCESS_KEY=not-a-secret", "bucket does not exist"}} {
		d.Env = append(d.Env, step[0])
		d.Keepmq(step[1], "backup", "create", "--to", "s3://missing")
	}
	useRemote(d, "s3://bucket/a/b")
	for o := range s3.ListObjects(ctx, "bucket", minio.ListObjectsOptions{Prefix: "a/b/keys/plain1", Recursive: true, WithVersions: true}) {
		t.Errorf("a version of a deleted key is left: %s %v", o.Key, o.Err)
	}
}

func TestBackupToSFTP(t *testing.T) {
	t.Parallel()
	sshd := testtool.Path(t, "sshd")
	d := newBackupFixture(t)
	for _, name := range []string{"host", "user"} {
		require.OK(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(d.Home, name)).Run())
	}
	_ = os.MkdirAll("/run/sshd", 0o755) // sshd needs it only as root
	port := server.FreePort(d.T)
	address := fmt.Sprint("127.0.0.1:", port)
	d.Daemon(exec.Command(sshd, "-D", "-e", "-f", d.File("sshd_config", fmt.Sprintf(
		"ListenAddress %s\nHostKey %[2]s/host\nAuthorizedKeysFile %[2]s/user.pub\nAuthenticationMethods publickey\nStrictModes no\nPidFile none\nSubsystem sftp internal-sftp\nForceCommand internal-sftp\n", address, d.Home))))
	d.Await("sshd listens", func() bool {
		c, err := net.Dial("tcp", address)
		return err == nil && c.Close() == nil
	})
	known := func(key string) string {
		return d.File("known_"+key, fmt.Sprintf("[127.0.0.1]:%d %s", port, d.Read(key+".pub")))
	}
	to := "sftp://" + address + t.TempDir()
	d.Keepmq("ssh-keyscan|known-hosts", "backup", "create", "--to", to, "--ssh-key", "user", "--known-hosts", d.File("empty", ""))
	d.Keepmq("handshake failed.*key", "backup", "create", "--to", to, "--ssh-key", "user", "--known-hosts", known("user"))
	d.Keepmq("unable to authenticate", "backup", "create", "--to", to, "--ssh-key", "host", "--known-hosts", known("host"))
	useRemote(d, to, "--ssh-key", "user", "--known-hosts", known("host"))
	d.Keepmq("revoked", "backup", "create", "--to", to, "--ssh-key", "user", "--known-hosts", d.File("revoked", "@revoked * "+d.Read("host.pub")))
	d.Keepmq("revoked", "backup", "create")
}
