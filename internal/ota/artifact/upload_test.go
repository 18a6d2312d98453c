package artifact

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
)

// image returns content that depends on the seed, and describes it as a version of "firmware".
func image(version string, seed byte, size int) ([]byte, UploadFile) {
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(content)
	return content, UploadFile{Name: "firmware", Version: version, Size: int64(size), SHA256: fmt.Sprintf("%x", sha256.Sum256(content))}
}

func (w *world) start(f UploadFile) Upload {
	w.t.Helper()
	u, err := w.StartUpload(w.t.Context(), w.admin, w.org, f)
	require.OK(w.t, err)
	return u
}

// send announces the rest of the file, and breaks off at the end of content.
func (w *world) send(u Upload, content []byte) error {
	_, err := w.Append(w.t.Context(), w.admin, w.org, Chunk{u.ID, u.Offset, u.Size - u.Offset, bytes.NewReader(content[u.Offset:])})
	return err
}

func (w *world) files(pattern string) []string {
	names, _ := filepath.Glob(filepath.Join(w.dir, pattern))
	return names
}

// has checks that a version is available with this content.
func (w *world) has(version string, content []byte) {
	w.t.Helper()
	x, err := w.Get(w.t.Context(), w.admin, w.org, "firmware", version)
	require.OK(w.t, err)
	r, err := w.Blobs.Read(w.t.Context(), x.ref(), 0)
	require.OK(w.t, err)
	defer r.Close()
	got, err := io.ReadAll(r)
	require.OK(w.t, err)
	if x.State != Available || x.SHA1 == "" || !bytes.Equal(got, content) {
		w.t.Fatalf("%+v is not available with the pushed content", x)
	}
}

func TestUploadSurvivesRandomCuts(t *testing.T) {
	w, random := newWorld(t), rand.New(rand.NewPCG(39, 1))
	for i, size := range []int{1, minPart, minPart + 1, 500_000, blob.MaxPart, 2*blob.MaxPart + 1} {
		content, f := image(fmt.Sprint(i), byte(i), size)
		u := w.start(f)
		for range 4 {
			cut := u.Offset + random.Int64N(u.Size-u.Offset)
			w.refused(w.send(u, content[:cut]), "broke off")
			if u = w.start(f); u.Offset > cut || u.Offset <= cut-minPart {
				t.Fatalf("%d bytes arrived, and the upload continues at %d", cut, u.Offset)
			}
			_, err := w.Get(t.Context(), w.admin, w.org, f.Name, f.Version)
			w.refused(err, "not found")
			require.OK(t, w.tidy(t.Context()))
		}
		require.OK(t, w.send(u, content))
		w.has(f.Version, content)
	}
	require.OK(t, w.tidy(t.Context()))
	if left := w.files("uploads/*"); len(left) > 0 {
		t.Errorf("parts are left: %v", left)
	}
}

func TestUploadNeverMixesFiles(t *testing.T) {
	w := newWorld(t)
	earlier, earlierFile := image("1", 1, 200_000)
	later, laterFile := image("1", 2, 200_000)
	w.refused(w.send(w.start(earlierFile), earlier[:100_000]), "broke off")
	old, u := w.start(earlierFile), w.start(laterFile)
	w.refused(w.send(old, earlier), "upload not found")

	w.refused(w.send(u, earlier[:100_000]), "broke off") // the file changes while it is sent
	w.refused(w.send(w.start(laterFile), later), "has the SHA-256")
	require.OK(t, w.send(w.start(laterFile), later))
	w.has("1", later)
	_, err := w.StartUpload(t.Context(), w.admin, w.org, earlierFile)
	w.refused(err, "immutable")
}

func TestUploadRefusesWrongChunks(t *testing.T) {
	w := newWorld(t)
	content, f := image("1", 1, 200_000)
	u := w.start(f)
	for _, c := range []struct {
		offset, length int64
		want           string
	}{
		{1, minPart, "continues at byte 0"},
		{0, -1, "Content-Length"},
		{0, 0, "Content-Length"},
		{0, minPart - 1, "Content-Length"},
		{0, f.Size + 1, "Content-Length"},
	} {
		_, err := w.Append(t.Context(), w.admin, w.org, Chunk{u.ID, c.offset, c.length, bytes.NewReader(content)})
		w.refused(err, c.want)
	}
	other := w.newOrg()
	_, err := w.Append(t.Context(), w.admin, other, Chunk{u.ID, 0, f.Size, bytes.NewReader(content)})
	w.refused(err, "upload not found")
	w.refused(w.CancelUpload(t.Context(), w.admin, other, u.ID), "upload not found")
}

// A request whose connection has died unnoticed neither blocks nor harms its successor.
func TestUploadOvertakesAStalledRequest(t *testing.T) {
	w := newWorld(t)
	content, f := image("1", 1, 200_000)
	u := w.start(f)
	stalled, link := io.Pipe()
	result := make(chan error)
	go func() {
		_, err := w.Append(t.Context(), w.admin, w.org, Chunk{u.ID, 0, u.Size, stalled})
		result <- err
	}()
	_, err := link.Write(content[:50_000])
	require.OK(t, err)
	w.refused(w.send(u, content[:120_000]), "broke off")
	require.OK(t, link.Close())
	w.refused(<-result, "another request has moved")
	require.OK(t, w.send(w.start(f), content))
	w.has("1", content)
}

func TestUploadAsksAgainForLostParts(t *testing.T) {
	w := newWorld(t)
	content, f := image("1", 1, 400_000)
	w.refused(w.send(w.start(f), content[:100_000]), "broke off")
	require.OK(t, os.RemoveAll(filepath.Join(w.dir, "uploads"))) // as in a restored backup
	for _, cut := range []int{100_000, 200_000} {
		w.refused(w.send(w.start(f), content[:cut]), "broke off")
	}
	second := w.files("uploads/*.100000")[0]
	sealed, err := os.ReadFile(second)
	require.OK(t, err)
	if bytes.Contains(sealed, content[100_000:100_032]) {
		t.Error("a part is stored in the clear")
	}
	sealed[500]++
	require.OK(t, os.WriteFile(second, sealed, 0o600))
	w.refused(w.send(w.start(f), content), "continue the upload at byte 100000")
	require.OK(t, w.send(w.start(f), content))
	w.has("1", content)
}

func TestUploadsCountAgainstTheQuotaUntilTheyExpire(t *testing.T) {
	w := newWorld(t)
	w.Limits = w.Limits.With(quota.OrgArtifactBytes, 300_000)
	first, firstFile := image("1", 1, 200_000)
	second, secondFile := image("2", 2, 200_000)
	w.refused(w.send(w.start(firstFile), first[:100_000]), "broke off")
	_, err := w.StartUpload(t.Context(), w.admin, w.org, secondFile)
	w.refused(err, "unfinished uploads would take 400000 bytes")
	_, err = w.Push(t.Context(), w.admin, secondFile.in(w.org), bytes.NewReader(second))
	w.refused(err, "unfinished uploads would take 400000 bytes")

	w.now = w.now.Add(keepUpload)
	require.OK(t, w.tidy(t.Context()))
	if used, err := w.Bytes(t.Context(), w.org); used != 0 || err != nil || len(w.files("uploads/*")) > 0 {
		t.Errorf("an expired upload takes %d bytes in %v: %v", used, w.files("uploads/*"), err)
	}
	require.OK(t, w.send(w.start(secondFile), second))
}

func TestPushingAgainRepairs(t *testing.T) {
	content, f := image("1", 1, 200_000)
	for name, harm := range map[string]func(file string) error{
		"missing":   os.Remove,
		"truncated": func(file string) error { return os.Truncate(file, 1000) },
		"emptied":   func(file string) error { return os.Truncate(file, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			w, twin := newWorld(t), f
			twin.Version = "2" // shares the stored file
			for _, version := range []UploadFile{f, twin, f} {
				require.OK(t, w.send(w.start(version), content))
			}
			require.OK(t, harm(w.files(string(w.org) + "/*")[0]))
			_, err := w.Blobs.Read(t.Context(), twin.in(w.org).ref(), 0)
			w.refused(w.unreadable(t.Context(), twin.in(w.org), err), "push it again")
			w.alerts(1, 1)

			if err := w.send(w.start(f), content); errs.CodeOf(err) != errs.Conflict {
				t.Fatalf("the last byte alone gave %v", err)
			}
			require.OK(t, w.send(w.start(f), content))
			w.has("1", content)
			w.has("2", content)
			w.alerts(0, 1)
		})
	}
}
