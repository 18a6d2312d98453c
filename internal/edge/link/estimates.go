package link

import (
	"fmt"
	"time"
)

// Traffic returns the bytes per day in human-readable form.
func (u EdgeUplink) Traffic() string {
	text := "no estimate of the bytes a day yet"
	if u.MeasuredSeconds > 0 {
		text = fmt.Sprintf("about %.1f MB a day without TCP/IP headers, judging by the last %s", float64(u.BytesPerDay)/1e6, roughly(u.MeasuredSeconds))
	}
	if u.BatchSeconds > 0 {
		text += fmt.Sprintf("; readings wait up to %v for their batch", time.Duration(u.BatchSeconds*float64(time.Second)))
	}
	return text
}

// SpoolLife returns in human-readable form how long the spool would last.
func (u EdgeUplink) SpoolLife() string {
	switch {
	case u.MeasuredSeconds <= 0:
		return "no estimate yet"
	case u.SpoolSeconds <= 0:
		return "no readings in the last " + roughly(u.MeasuredSeconds)
	}
	return "about " + roughly(u.SpoolSeconds) + " without the server"
}

// roughly formats a number of seconds in the largest unit that gives a value of at least two.
func roughly(seconds int64) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch {
	case seconds >= 2*day:
		return fmt.Sprint(seconds/day, " days")
	case seconds >= 2*hour:
		return fmt.Sprint(seconds/hour, " hours")
	case seconds >= 2*minute:
		return fmt.Sprint(seconds/minute, " minutes")
	}
	return fmt.Sprint(seconds, " seconds")
}
