package console

import (
	"fmt"
	"time"
)

// ago returns a moment whose words say how long ago it was: part "ago".
func ago(t time.Time) moment {
	m := newMoment(t)
	switch age := time.Since(t); {
	case age < time.Minute:
		m.Words = "just now"
	case age < 2*time.Hour:
		m.Words = fmt.Sprintf("%d min ago", age/time.Minute)
	case age < 48*time.Hour:
		m.Words = fmt.Sprintf("%d h ago", age/time.Hour)
	default:
		m.Words = fmt.Sprintf("%d days ago", age/(24*time.Hour))
	}
	return m
}
