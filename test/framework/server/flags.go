package server

import "slices"

// defaulted are the flags to which tests give a value that a caller may replace.
var defaulted = []string{"--data", "--mqtt", "--https", "--config", "--ca-listen", "--cluster-listen", "--cluster-address"}

// LastWins removes the flags of a command line that a later one replaces. The program refuses two different values.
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
