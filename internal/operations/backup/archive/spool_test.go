package archive

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

func TestSpoolNeedsTheDiskOnlyBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	valueOf := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, size) }
	numbered := func(count int) Records {
		return func(add func(key, value []byte) error) error {
			for i := range count {
				if err := add([]byte("k"), valueOf(i)); err != nil {
					return err
				}
			}
			return nil
		}
	}
	for dir, counts := range map[string][]int{
		filepath.Join(t.TempDir(), "missing"): {3, 0, 5},
		t.TempDir():                           {3, spoolMemory / size, 0, 5},
	} {
		spool := NewSpool(dir)
		var kept []Records
		for _, count := range counts {
			kept = append(kept, require.Value(spool.Keep(numbered(count))))
		}
		for part, records := range kept {
			read := 0
			require.OK(t, records(func(_, value []byte) error {
				if !bytes.Equal(value, valueOf(read)) {
					t.Errorf("record %d of part %d has changed", read, part)
				}
				read++
				return nil
			}))
			if read != counts[part] {
				t.Errorf("part %d has %d records, want %d", part, read, counts[part])
			}
		}
		require.OK(t, spool.Close())
	}
}
