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

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestSpoolIsSealed(t *testing.T) {
	dir := t.TempDir()
	home, err := openFolder(dir)
	require.OK(t, err)
	defer home.Close()
	folder, err := openFolder(filepath.Join(dir, "spool"))
	require.OK(t, err)
	defer folder.Close()
	start := func(c Config) (*spool, error) {
		s, _, err := openSpool(folder, 8<<20, quiet())
		require.OK(t, err)
		t.Cleanup(s.close)
		keys, err := loadSpoolKeys(home, c)
		require.OK(t, err)
		return s, s.useKeys(keys)
	}
	var want []string
	add := func(s *spool, payload string, inTheClear bool) {
		t.Helper()
		require.OK(t, s.append(time.Now(), []reading{{source: "cpu", payload: []byte(payload)}}))
		want = append(want, payload)
		last, err := os.ReadFile(filepath.Join(dir, "spool", s.segments[len(s.segments)-1].name()))
		require.OK(t, err)
		if bytes.Contains(last, []byte(payload)) != inTheClear || bytes.HasPrefix(last, []byte(segmentMagic)) != inTheClear {
			t.Fatalf("%.20s: in the clear and readable by older agents must be %v", payload, inTheClear)
		}
	}

	trial := true
	s, err := start(Config{OnTrial: func() bool { return trial }})
	require.OK(t, err)
	add(s, "while an update may be rolled back", true)
	trial = false
	add(s, "once it is confirmed", false)
	add(s, strings.Repeat("large", maxPayload)[:maxPayload], false)

	elsewhere := filepath.Join(t.TempDir(), "key")
	require.OK(t, os.WriteFile(elsewhere, []byte("a key from somewhere else\r\n"), 0o600))
	s, err = start(Config{SpoolKey: elsewhere, OnTrial: func() bool { return true }})
	require.OK(t, err)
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
