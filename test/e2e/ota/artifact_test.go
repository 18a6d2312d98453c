package ota

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	keepmq "github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/test/framework/fixture"
)

func downloadToken(d *fixture.Installation, terms keepmq.TokenTerms) (id, query string) {
	var t keepmq.NewDownloadToken
	terms.Names = cmp.Or(terms.Names, "*")
	d.API.Call(http.MethodPost, "/orgs/"+d.Org+"/artifact-tokens", terms, &t)
	return t.ID, "?token=" + t.Token
}

// killDuringPush checks that a crash leaves nothing of half an upload.
func killDuringPush(d *fixture.Installation, image string) {
	r, w := io.Pipe()
	var pushing sync.WaitGroup
	c := keepmq.Client{
		Server: fmt.Sprint("https://localhost:", d.Server.HTTPSPort),
		Token:  d.API.Token(),
		HTTP:   &http.Client{Transport: &http.Transport{TLSClientConfig: d.Server.TLS()}},
	}
	pushing.Go(func() {
		x := keepmq.Artifact{Name: "half", Version: "1", Size: 2 * int64(len(image)), SHA256: strings.Repeat("0", 64)}
		_, _ = c.PushArtifact(d.T.Context(), d.Org, x, io.MultiReader(strings.NewReader(image), r))
	})
	partial := func() bool { return len(fixture.Glob(d.Dir, "artifacts/incoming/*")) > 0 }
	d.Await("the upload has begun", partial)
	d.Server.Kill()
	require.OK(d.T, w.Close())
	pushing.Wait()
	d.Start()
	d.Typed("artifact show half", "not found")
	if partial() {
		d.T.Error("half an upload is left")
	}
}

func TestArtifactCommands(t *testing.T) {
	t.Parallel()
	d, image := fixture.New(t, filepath.Join(t.TempDir(), "data")), fixture.Noise(100_000)
	d.File("firmware.bin", image)
	d.File("short.bin", image[:len(image)-1])
	d.Typed("artifact push firmware 2.4.0 firmware.bin", "(?s)new root key is.*firmware@2.4.0")
	d.Typed("artifact push firmware 2.4.0 firmware.bin", "^Artifact")
	d.Typed("artifact push firmware 2.4.0 short.bin", "immutable")
	d.Typed("artifact push ../firmware 1 short.bin", "must start with a letter")
	killDuringPush(d, image)
	d.Typed("artifact list", `firmware +2.4.0 +97.7 KiB +available`)
	d.Typed("artifact token create --names * --downloads 100 --expires 2127-06-30", "0 of 100\nExpires: +2127-06-30 23:59")
	d.Typed("artifact token create", "--names must say which files")
	d.Typed("artifact token create --names * --expires 2020-06-30", "must expire in the future")

	part := fmt.Sprintf("got.%.6x.part", sha256.Sum256([]byte(image)))
	d.File(part, "wrong start")
	d.Typed("artifact pull firmware -o got", "does not have the expected SHA-256")
	d.File(part, image[:60_000])
	d.Typed("artifact pull firmware -o got", "Verified: +firmware@2.4.0")
	d.Typed("artifact downloads", `firmware@2.4.0 +person:\S+ +\S+ +136.7 KiB +2 +true`)

	key := fixture.Glob(d.Home, "keepmq/artifacts/*.key")[0]
	d.File("first.json", "\ufeff"+d.Read("keepmq/artifacts/plain1.root.json")+"\r\n")
	d.Typed("artifact root renew --out second.key "+key, "Root 2 is in use")
	d.Typed("artifact root renew "+key, "root is refused")

	d.API.Push(d.Org, "firmware", "2.3.0", []byte("other"))
	d.API.Push(d.Org, "firmware", "2.5.0", []byte(image))
	d.Typed("artifact keep firmware --versions 1", "firmware +1")
	d.Await("one copy of the content is left", func() bool { return len(d.Blobs()) == 1 })
	d.Typed("artifact push firmware 2.4.0 short.bin", "immutable")
	d.Typed("limit set org.artifact_bytes=150000", "")
	d.Typed("artifact push firmware 3 short.bin", "org.artifact_bytes is 150000")
	d.Typed("audit list", "(?s)artifact.delete.*artifact_root.rotate.*artifact_token.create.*artifact.push")

	d.Server.Stop()
	d.Typed("artifact verify got", "key that was replaced")
	d.Typed("artifact verify firmware@2.4.0 got --root first.json", "Verified")
	d.Typed("artifact verify firmware.bin --root first.json", "Verified")
	d.Typed("artifact verify firmware@9 firmware.bin", "is not firmware@9")
	d.Typed("artifact verify short.bin", "changed, truncated")
}

func TestArtifactDownloads(t *testing.T) {
	t.Parallel()
	d, image := fixture.New(t, filepath.Join(t.TempDir(), "data")), fixture.Noise(100_000)
	d.API.Push(d.Org, "firmware", "1", []byte(image))
	const file, version = "files/firmware/1", "/orgs/plain1/artifacts/firmware/1"
	_, once := downloadToken(d, keepmq.TokenTerms{MaxDownloads: 1, Names: "firm*@1*"})
	id, all := downloadToken(d, keepmq.TokenTerms{})

	d.Get("401", file)
	d.Get("401", "tuf/targets.json")
	d.Get("401", "/ota/"+d.Server.Org+"/"+file+all)
	d.Get("403.*device's own", "update/firmware"+all)
	d.Get("403.*only for firm", "files/firmware/latest"+once)
	d.Get("403.*only for firm", "files/other/1"+once)
	d.Get("416", file+once, "Range", "bytes=100000-")
	d.Answer(http.MethodHead, file+once, "")
	d.Get("206 "+image[:40_000], file+once, "Range", "bytes=0-39999")
	d.Server.Kill()
	d.Start()
	d.Get("403.*used up", file+once)
	d.Get("206 "+image[40_000:], file+once, "Range", "bytes=40000-")
	for _, want := range []string{"206", "206", "403.*used up"} { // resuming has an end
		d.Get(want, file+once, "Range", "bytes=1-")
	}

	d.API.Call(http.MethodPost, version+"/quarantine", keepmq.Quarantine{Reason: "bricks pumps"}, nil)
	d.API.Push(d.Org, "firmware", "1", []byte(image))
	d.Get("409.*quarantined: bricks pumps", file+all)
	d.API.Call(http.MethodPost, version+"/release", nil, nil)

	if got := d.Answer(http.MethodPut, fmt.Sprintf("/api/v1%s1/content?sha256=%x", version, sha256.Sum256([]byte(image))), image[1:],
		"Authorization", "Bearer "+d.API.Token()); !strings.Contains(got, "nothing was stored") {
		t.Errorf("a truncated push: %s", got)
	}
	stored, err := os.ReadFile(d.Blobs()[0])
	require.OK(t, err)
	if bytes.Contains(stored, []byte(image[:32])) {
		t.Error("the file is stored in the clear")
	}
	stored[90_000]++
	for want, damaged := range map[string][]byte{"cut": stored, "409.*damaged": stored[:80_000]} {
		require.OK(t, os.WriteFile(d.Blobs()[0], damaged, 0o600))
		d.Get(want, file+all)
		d.Get("409.*quarantined: the stored file is damaged", file+all)
		d.API.Push(d.Org, "firmware", "1", []byte(image))
		d.Get("200 "+image, "files/firmware/latest"+all)
	}
	d.Typed("alert list", "artifact.damaged")

	d.API.Call(http.MethodPatch, "/orgs/plain1", map[string]bool{"disabled": true}, nil)
	d.Get("403.*disabled", file+all)
	d.API.Call(http.MethodPatch, "/orgs/plain1", map[string]bool{"disabled": false}, nil)

	// The file is larger than the sockets' buffers, so the server waits for its reader.
	d.API.Push(d.Org, "large", "1", make([]byte, 24<<20))
	res := d.Request(http.MethodGet, "files/large/1"+all, "")
	defer res.Body.Close()
	d.API.Call(http.MethodDelete, "/orgs/plain1/artifact-tokens/"+id, nil, nil)
	<-time.After(time.Second) // what a revocation may take
	if _, err := io.Copy(io.Discard, res.Body); err == nil {
		t.Error("a download outlived its token")
	}
}

func TestArtifactsOnAFullDisk(t *testing.T) {
	t.Parallel()
	if !fixture.IsRoot(t) {
		return
	}
	d := fixture.New(t, fixture.RAMDisk(t, 200))
	d.Typed("artifact push firmware 1 "+d.File("firmware.bin", "image"), "disk has no room")
	if d.Publish(1) != 1 || len(d.Blobs()) != 0 {
		t.Error("the refused push did harm")
	}
}

func TestArtifactsInS3AndBackups(t *testing.T) {
	t.Parallel()
	d, usb := fixture.New(t, filepath.Join(t.TempDir(), "data")), t.TempDir()
	s3, address, cert := d.MinIO()
	objects := func(n int) func() bool {
		return func() bool {
			left := n
			for range s3.ListObjects(t.Context(), "bucket", minio.ListObjectsOptions{Recursive: true}) {
				left--
			}
			return left == 0
		}
	}
	image := fixture.Noise(600_000)
	d.Typed("artifact push firmware 1 "+d.File("firmware.bin", image), "available")
	_, token := downloadToken(d, keepmq.TokenTerms{})
	revoked, old := downloadToken(d, keepmq.TokenTerms{})
	d.Server.Stop()
	d.Args = []string{"--config", d.File("keepmq.yaml", fmt.Sprintf("artifacts: {bucket: 's3://bucket/a', endpoint: 'https://%s', ca: %s, access_key: tester, secret_key_file: %s}",
		address, cert, d.File("secret", "not-a-secret\r\n")))}
	d.Start()
	d.Await("the file has moved to the bucket", func() bool { return len(d.Blobs()) == 0 })
	d.Get("206 "+image[500_000:], "files/firmware/1"+token, "Range", "bytes=500000-")
	d.Typed("backup key", "Public key")
	d.Typed("backup create --to "+usb, "Last backup")

	large := fixture.Noise(17 << 20) // two parts
	d.API.Push(d.Org, "firmware", "2", []byte(large))
	d.Restored(usb, nil).Typed("artifact pull firmware", "Verified: +firmware@1")
	d.Restored(usb, nil, d.Args...).Get("200 "+image, "files/firmware/1"+token)
	d.Get("206 "+large[15<<20:], "files/firmware/2"+token, "Range", fmt.Sprint("bytes=-", 2<<20))

	d.Typed("artifact delete firmware@1 --yes", "Deleted")
	d.Typed("artifact token delete --yes "+revoked, "Deleted")
	d.Await("the file is deleted", objects(2))
	d.Typed("restore --org plain1 --yes --from "+usb, "firmware@1 is back, in quarantine")
	d.Typed("artifact release firmware@1", "available")
	d.Typed("artifact pull firmware", "Verified: +firmware@1")
	d.Get("401", "files/firmware/1"+old)

	d.API.Call(http.MethodDelete, "/orgs/plain1", nil, nil)
	d.Get("401", "files/firmware/1"+token)
	d.Await("only the other server's file is left", objects(1))
}
