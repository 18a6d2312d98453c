package pgtest

import (
	"os"
	"os/exec"
)

// imageVariable names an archive of a server's folder with roles and schema. The first
// test process of a `make test-all` writes it, so that later processes skip initdb and the migrations.
const imageVariable = "KEEPMQ_TEST_POSTGRES"

// unpackImage fills dir from the archive, and reports whether there was one.
func unpackImage(dir string) bool {
	image := os.Getenv(imageVariable)
	return image != "" && exec.Command("tar", "-xf", image, "-C", dir).Run() == nil
}

// saveImage archives an idle server. If that fails, the next process starts from scratch.
func (s *Server) saveImage() {
	const script = `tar -cf "$1.$$" -C "$2" --exclude postmaster.pid data && mv "$1.$$" "$1"; rm -f "$1.$$"`
	if image := os.Getenv(imageVariable); image != "" && s.administer("CHECKPOINT") == nil {
		_ = exec.Command("sh", "-c", script, "sh", image, s.Dir).Run()
	}
}
