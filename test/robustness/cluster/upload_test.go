package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

// The next leader continues an upload from the parts that the last one has stored.
func TestUploadAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	s := newCluster(t, options{})
	org, leader := s.initial.Org, s.leader(0)
	other, uploads := s.except(leader)[0], "/orgs/"+org+"/artifact-uploads"
	var upload struct{ ID string }
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(firmware)))
	other.call("POST", uploads, object{"name": "firmware", "version": "1", "size": len(firmware), "sha256": digest}, &upload)
	req, err := http.NewRequest(http.MethodPatch, "https://"+other.https+"/api/v1"+uploads+"/"+upload.ID, strings.NewReader(firmware[:1200<<10]))
	require.OK(t, err)
	req.Header.Set("Authorization", "Bearer "+other.token)
	req.Header.Set("Upload-Offset", "0")
	res, err := web(other.tls).Do(req)
	require.OK(t, err)
	require.OK(t, errors.Join(res.Body.Close(), matches("^204", res.Status)))

	s.outage("leader killed", leader.kill, s.except(leader)...)
	s.setNodes(s.except(leader))
	require.OK(t, matches("Resuming after 1.2 MiB", other.keepmq("artifact", "push", "firmware", "1", s.file("firmware", firmware), "--org", org)))
	file := filepath.Join(other.home, s.name())
	other.keepmq("artifact", "pull", "firmware@1", "--out", file, "--org", org)
	content, err := os.ReadFile(file)
	require.OK(t, errors.Join(err, expect(string(content) == firmware, "the artifact has changed")))
}
