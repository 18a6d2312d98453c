// Package keyhash assigns names to partitions.
package keyhash

// Of returns the partition of a key, from 0 to n-1. Stored data depends on the result, so it must never change.
func Of[T ~string | ~[]byte](key T, n int) int {
	// FNV-1a, then a round of MurmurHash3's finaliser, because names often differ only in their last digits.
	hash := uint64(14695981039346656037)
	for i := range len(key) {
		hash = (hash ^ uint64(key[i])) * 1099511628211
	}
	hash = (hash ^ hash>>33) * 0xff51afd7ed558ccd
	return int((hash ^ hash>>33) % uint64(n))
}
