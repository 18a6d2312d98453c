package desk

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/test/server"
)

// Run runs a program that must succeed.
func Run(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// Daemon runs a program until stop is called, or the test ends.
func (d *Desk) Daemon(c *exec.Cmd) (stop func()) {
	d.T.Helper()
	c.Stderr = d.T.Output()
	d.Must(c.Start())
	stop = func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	}
	d.T.Cleanup(stop)
	return stop
}

// Edge runs the agent of sensor-1.
func (d *Desk) Edge(token string) (stop func()) {
	c := exec.Command(server.Program(d.T), "edge", "--server", fmt.Sprint("https://localhost:", d.Server.HTTPSPort), "--broker", d.Broker,
		"--ca", d.Server.CAFile, "--dir", d.Home+"/edge", "--interval", "200ms", "--token-stdin")
	c.Stdin = strings.NewReader(token + "\n")
	return d.Daemon(c)
}

// MinIO starts an S3 server that has a bucket named "bucket".
func (d *Desk) MinIO() (s3 *minio.Client, address, cert string) {
	t, ctx := d.T, context.Background()
	program := testtool.Installed(t, "minio/bin/minio")
	address, cert = fmt.Sprint("127.0.0.1:", server.FreePort(d.T)), filepath.Join(d.Home, "public.crt")
	d.Must(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=s3",
		"-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", d.Home+"/private.key").Run())
	c := exec.Command(program, "server", "--quiet", "--address", address, "--certs-dir", d.Home, t.TempDir())
	c.Env = []string{"HOME=" + d.Home, "MINIO_ROOT_USER=tester", "MINIO_ROOT_PASSWORD=not-a-secret", "MINIO_BROWSER=off", "MINIO_UPDATE=off"}
	d.Daemon(c)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(d.Read("public.crt")))
	s3, err := minio.New(address, &minio.Options{Secure: true, Creds: credentials.NewStaticV4("tester", "not-a-secret", ""),
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}})
	d.Must(err)
	d.Await("MinIO answers", func() bool { return s3.MakeBucket(ctx, "bucket", minio.MakeBucketOptions{}) == nil })
	return s3, address, cert
}
