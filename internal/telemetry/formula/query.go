package formula

import "time"

// A Query asks the history for the values that it has computed from one message.
type Query struct {
	Source   string
	Channels []string
	Times    []int64 // of the message's readings, in Unix milliseconds and in rising order
	Arrived  time.Time
	Untimed  bool // the readings have their time of arrival, so they are never late
	Settle   bool // the message may not be recorded yet
	Limited  bool // the caller sees only the customer who had the device when the message arrived
}
