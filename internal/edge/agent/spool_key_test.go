package agent

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSpoolIsSealed(t *testing.T) {
	dir := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	home, err := openFolder(dir)
	check(err)
	defer home.Close()
	folder, err := openFolder(filepath.Join(dir, "spool"))
	check(err)
	defer folder.Close()
	start := func(c Config) (*spool, error) {
		s, _, err := openSpool(folder, 8<<20, quiet())
		check(err)
		t.Cleanup(s.close)
		keys, err := loadSpoolKeys(home, c)
		check(err)
		return s, s.useKeys(keys)
	}
	var want []string
	add := func(s *spool, payload string, inTheClear bool) {
		t.Helper()
		check(s.append(time.Now(), []reading{{source: "cpu", payload: []byte(payload)}}))
		want = append(want, payload)
		last, err := os.ReadFile(filepath.Join(dir, "spool", s.segments[len(s.segments)-1].name()))
		check(err)
		if bytes.Contains(last, []byte(payload)) != inTheClear || bytes.HasPrefix(last, []byte(segmentMagic)) != inTheClear {
			t.Fatalf("%.20s: in the clear and readable by older agents must be %v", payload, inTheClear)
		}
	}

	trial := true
	s, err := start(Config{OnTrial: func() bool { return trial }})
	check(err)
	add(s, "while an update may be rolled back", true)
	trial = false
	add(s, "once it is confirmed", false)
	add(s, strings.Repeat("large", maxPayload)[:maxPayload], false)

	elsewhere := filepath.Join(t.TempDir(), "key")
	check(os.WriteFile(elsewhere, []byte("a key from somewhere else\r\n"), 0o600))
	s, err = start(Config{SpoolKey: elsewhere, OnTrial: func() bool { return true }})
	check(err)
	add(s, "during a later update, with another key", false)
	for i, payload := range want {
		got, err := s.read(uint64(i+1), math.MaxUint64, 1)
		if err != nil || len(got) != 1 || string(got[0].payload) != payload {
			t.Fatalf("reading %d did not come back: %v", i+1, err)
		}
	}
	if _, err := start(Config{}); !errors.Is(err, errSpoolKey) {
		t.Errorf("without the second key: %v", err)
	}
}
