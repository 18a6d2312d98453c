package server

import "slices"

// defaulted are the flags for which the framework sets a default that a test may override.
var defaulted = []string{"--data", "--mqtt", "--https", "--config", "--ca-listen", "--cluster-listen", "--cluster-address"}

// LastWins keeps only the last of each repeated flag in defaulted, because the program refuses a flag with two different values.
func LastWins(line []string) (kept []string) {
	for i := 0; i < len(line); i++ {
		if slices.Contains(defaulted, line[i]) && slices.Contains(line[i+1:], line[i]) {
			i++ // its value
			continue
		}
		kept = append(kept, line[i])
	}
	return kept
}
