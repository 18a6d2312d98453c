package registry_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// No secret that was ever handed out is in any file or in the log.
func TestSecretsAreNowhere(t *testing.T) {
	s := iamtest.NewScene(t)
	ctx := t.Context()
	secrets := map[string]secret.String{
		"device": s.Device, "gateway": s.Gateway, "user": s.User, "application": s.ApplicationToken, "session": s.Session,
		"enrolment": s.NewEnrolment(t, s.IoT, "t", "d"),
	}
	var err error
	add := func(name string, v secret.String, e error) { iamtest.Check(t, e); secrets[name] = v }
	v, err := s.Credentials.RotateToken(ctx, s.Admin, auth.Principal{Org: s.IoT, Kind: auth.Device, ID: "t:d"}, credentials.Rotation{})
	add("rotated device", v, err)
	v, err = s.Credentials.RotateToken(ctx, s.Admin, auth.Principal{Org: s.IoT, Kind: auth.Application, ID: s.Application.Key}, credentials.Rotation{})
	add("rotated application", v, err)
	v, err = s.Credentials.RotateToken(ctx, s.Admin, auth.Principal{Org: s.Plain, Kind: auth.User, ID: "ann"}, credentials.Rotation{})
	add("rotated user", v, err)
	v, err = s.People.NewSignInCode(ctx, iamtest.SystemActor("test"))
	add("code", v, err)
	v, err = s.People.NewAccessCode(ctx, iamtest.SystemActor("test"))
	add("access code", v, err)
	for name, v := range secrets { // used and misused, so that refusals are logged
		_, _, _ = s.People.SignIn(ctx, v, "192.0.2.1", "x")
		_, _ = s.Verifier.Verify(ctx, iamtest.DeviceLogin(s.IoT, "t:d", v))
		_, _ = s.People.Session(ctx, v, "")
		_, _ = s.Verifier.ApplicationActor(ctx, s.Application.Key, v, "")
		if len(v.Reveal()) < 27 { // 160 bits of 62 letters
			t.Errorf("%s has %d letters", name, len(v.Reveal()))
		}
	}
	if s.Log.String() == "" {
		t.Error("refusals are not logged")
	}
	texts := map[string][]byte{"the log": []byte(s.Log.String())}
	iamtest.Check(t, filepath.WalkDir(s.Dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		texts[path] = b
		return err
	}))
	texts["the rows"] = dbtest.Dump(t, s.File)
	if len(texts) < 3 || !bytes.Contains(join(texts), []byte(s.Application.Key)) {
		t.Fatal("the files of the store were not read")
	}
	for where, text := range texts {
		for name, v := range secrets {
			if bytes.Contains(text, []byte(v.Reveal())) {
				t.Errorf("the %s secret is in %s", name, where)
			}
		}
	}
}

func join(texts map[string][]byte) []byte {
	var all []byte
	for _, b := range texts {
		all = append(all, b...)
	}
	return all
}
